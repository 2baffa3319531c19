package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/properties"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/internal/settings"
)

// updateConfig serves 25. It applies all properties or none. A read-only settings file does not prevent the change.
func (b *Broker) updateConfig(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	b.configMu.Lock()
	defer b.configMu.Unlock()
	was := b.live()
	changed := *b.effectiveOptions() // a tool may send back what getConfig returned
	err := settings.Change(settings.Broker(), &changed, remoteSettings(), string(req.Body))
	if err == nil {
		err = errors.Join(changed.check()...)
	}
	if errors.Is(err, properties.ErrNotLive) {
		return req.Refuse(remoting.NoPermission, "%v", err), nil
	}
	if err != nil {
		return nil, err
	}
	if err := b.saveConfig(string(req.Body)); safefile.Unwritable(err) {
		b.opts.Logger.Warn("cannot save the change, so it lasts until the broker stops: also make it in the settings file", "file", b.opts.ConfigFile, "err", err)
	} else if err != nil {
		return nil, err
	}
	b.current.Store(&changed)
	b.audit(c, req, "configuration changed", "properties", strings.TrimSpace(string(req.Body)))
	if err := b.topics.addSystemTopics(&changed, b.rules); err != nil { // adds or removes TBW102
		return nil, err
	}
	if changed.Permission != was.Permission {
		err = b.topics.touch()
	}
	b.registrar.changed()
	if err != nil {
		return nil, err
	}
	return req.Reply(remoting.Success), nil
}

// saveConfig writes the changed properties into Options.ConfigFile. Unlike RocketMQ, it leaves the rest of the file
// alone, so that flags and defaults do not end up there.
func (b *Broker) saveConfig(changes string) error {
	file := b.opts.ConfigFile
	if file == "" {
		return nil
	}
	live, err := properties.LivePairs(remoteSettings(), changes)
	if err != nil || len(live) == 0 {
		return err
	}
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() && !info.IsDir() { // reading a pipe again would block
		return fmt.Errorf("not a regular file: %w", fs.ErrPermission)
	}
	text, err := properties.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	edited, err := properties.Edit(text, live)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return safefile.WriteFileWithBackup(file, []byte(edited), 0o640)
}

// getConfig serves 26.
func (b *Broker) getConfig(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	resp := req.Reply(remoting.Success)
	b.listPeers(resp)
	if b.term != nil && req.Fields.Get(remoting.FieldVerify) != "" && b.term.Verify() != nil {
		markFollower(resp)
	}
	v := b.topics.version()
	version := route.DataVersion{Timestamp: v.Timestamp, Counter: v.Counter}
	resp.Fields.Set("version", string(version.AppendJSON(nil, false)))
	listed := remoteSettings()
	if b.rules.ReportsAsV5 && req.Version >= remoting.Version500 { // 5.x has no filter servers, but 4.x tools require the key
		listed = slices.DeleteFunc(listed, func(s setting) bool { return s.Name == "filterServerNums" })
	}
	if b.follows() {
		for i, s := range listed {
			if value, ok := map[string]string{"brokerRole": "SLAVE", "slaveReadEnable": "true"}[s.Name]; ok {
				listed[i].Get = func(*Options) string { return value }
			}
		}
	}
	resp.Body = []byte(properties.Print(b.effectiveOptions(), listed))
	return resp, nil
}
