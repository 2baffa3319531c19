package namesrv

import (
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
)

// millis returns a time in milliseconds. A negative time, or one longer than a day, counts as missing.
func millis(n int64) time.Duration {
	if n < 0 || n > (24*time.Hour).Milliseconds() {
		return 0
	}
	return time.Duration(n) * time.Millisecond
}

// current returns the current settings.
func (s *Server) current() Options {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live
}

var errKV = errors.New("namespace or key is empty")

// putKV stores a value under a namespace and a key.
func (s *Server) putKV(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	namespace, key, value := req.Fields.Get("namespace"), req.Fields.Get("key"), f.Text("value")
	if namespace == "" || key == "" {
		return nil, errKV
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	if err := s.kv.put(namespace, key, value); err != nil {
		return nil, err
	}
	s.audit(c, "key-value put", "namespace", namespace, "key", key)
	return req.Reply(remoting.Success), nil
}

// getKV returns a value. A 3.1 client asks for its own address in PROJECT_CONFIG at its start.
func (s *Server) getKV(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	namespace, key := req.Fields.Get("namespace"), req.Fields.Get("key")
	value, ok := s.kv.list(namespace)[key]
	if !ok {
		return req.Refuse(remoting.QueryNotFound, "No config item, Namespace: %s Key: %s", namespace, key), nil
	}
	return req.Reply(remoting.Success, remoting.String("value", value)), nil
}

// deleteKV removes a value.
func (s *Server) deleteKV(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	namespace, key := req.Fields.Get("namespace"), req.Fields.Get("key")
	if err := s.kv.delete(namespace, key); err != nil {
		return nil, err
	}
	s.audit(c, "key-value deleted", "namespace", namespace, "key", key)
	return req.Reply(remoting.Success), nil
}

// listKV returns the keys and values of a namespace.
func (s *Server) listKV(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	namespace := req.Fields.Get("namespace")
	table := s.kv.list(namespace)
	if len(table) == 0 {
		return req.Refuse(remoting.QueryNotFound, "No config item, Namespace: %s", namespace), nil
	}
	return req.ReplyWith(route.AppendTable(nil, table)), nil
}

// updateConfig changes the server's settings. It accepts all properties or none.
func (s *Server) updateConfig(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.live
	err := settings.Change(settings.NameServer(), &changed, supportedSettings(), string(req.Body))
	if errors.Is(err, properties.ErrNotLive) {
		return req.Refuse(remoting.NoPermission, "%v", err), nil
	}
	if err != nil {
		return nil, err
	}
	if s.opts.configStorePath != "" {
		if err := safefile.WriteFileWithBackup(s.opts.configStorePath, []byte(changed.properties()), 0o640); safefile.Unwritable(err) {
			s.opts.Logger.Warn("cannot save the change, so it lasts until the name server stops", "file", s.opts.configStorePath, "err", err)
		} else if err != nil {
			return nil, err
		}
	}
	s.live = changed
	s.audit(c, "configuration changed", "properties", string(req.Body))
	return req.Reply(remoting.Success), nil
}

// getConfig returns the server's settings.
func (s *Server) getConfig(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	current := s.current()
	return req.ReplyWith([]byte(current.properties())), nil
}
