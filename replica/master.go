package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// master sends requests to a broker's client port.
type master struct {
	addr        string
	client      *remoting.Client
	brokerGroup *brokerGroup
	// javaTimer reports that the last settings were those of a Java broker with a timer. Ours has its progress in the log.
	javaTimer bool
	hasModes  bool // those settings show that the master keeps request modes
	ours      bool // they are those of a rocketstore broker
}

func (m *master) call(ctx context.Context, code int32, fields ...remoting.Field) (*remoting.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	resp, err := m.client.Call(ctx, m.addr, remoting.NewRequest(code, fields...))
	if err == nil {
		m.brokerGroup.trackPeers(resp)
	}
	switch first := code == remoting.GetBrokerConfig; {
	case first && errors.Is(err, remoting.ErrFrame):
		return nil, linkError{fmt.Errorf("%s is not a broker's client port; if it is the HA port, try the port before it: %w", m.addr, err)}
	case first && errors.Is(err, remoting.ErrClosed):
		return nil, linkError{fmt.Errorf("no response from a broker at %s; it may require TLS, or this may be its HA port: %w", m.addr, err)}
	case err != nil:
		return nil, linkError{fmt.Errorf("no response from a broker at %s: %w", m.addr, err)}
	case remoting.FromFollower(resp):
		return nil, linkError{fmt.Errorf("%s: %w", m.addr, errFollower)}
	case first && resp.Code == remoting.RequestCodeNotSupported:
		return nil, linkError{fmt.Errorf("%s is not a broker, but probably a name server: give the master broker's address", m.addr)}
	case resp.Code != remoting.Success:
		return nil, linkError{fmt.Errorf("%s refuses request %d with code %d: %s", m.addr, code, resp.Code, resp.Remark)}
	}
	return resp, nil
}

// masterState is a part of a broker's runtime information.
type masterState struct {
	start, end int64  // bounds of the log
	skipped    int64  // see assembly.Store.SkippedBefore
	boot       int64  // when the broker started, Unix ms
	version    string // such as V4_9_7
}

func (m *master) state(ctx context.Context) (masterState, error) {
	resp, err := m.call(ctx, remoting.GetBrokerRuntimeInfo)
	if err != nil {
		return masterState{}, err
	}
	table, err := route.ParseTable(resp.Body)
	var fields remoting.Fields
	for name, value := range table {
		fields = append(fields, remoting.String(name, value))
	}
	f := fields.Reader()
	s := masterState{
		start: max(f.Int64("commitLogMinOffset"), 0), // Java reports -1 for an empty log
		end:   f.Int64("commitLogMaxOffset"), boot: f.OptInt64("bootTimestamp", 0), version: table["brokerVersionDesc"],
		skipped: f.OptInt64("rocketstoreSkipped", 0),
	}
	if err := cmp.Or(err, f.Err()); err != nil {
		return s, fmt.Errorf("%w: runtime information of %s: %w", ErrInvalid, m.addr, err)
	}
	return s, nil
}

// settings returns the broker's configuration, or [ErrUnsupported] if it does not allow a follower.
func (m *master) settings(ctx context.Context) (remoting.Fields, error) {
	// A leader that was replaced without knowing it has a shorter log, from which the copy would seem to differ.
	resp, err := m.call(ctx, remoting.GetBrokerConfig, remoting.Bool(remoting.FieldVerify, true))
	if err != nil {
		return nil, err
	}
	var all remoting.Fields
	for line := range strings.Lines(string(resp.Body)) {
		pairs, _ := properties.Parse(line) // Java does not escape its values, so a line with a path may be invalid
		for _, p := range pairs {
			all = append(all, remoting.String(p.Name, p.Value))
		}
	}
	var reason string
	switch _, ours := all.Lookup("dialect"); {
	case all.Get("enableControllerMode") == "true":
		reason = "runs in controller mode (enableControllerMode), which has another replication protocol"
	case all.Get("enableDLegerCommitLog") == "true":
		reason = "runs in DLedger mode (enableDLegerCommitLog), which has another replication protocol"
	case all.Get("brokerRole") == "SLAVE":
		reason = "is a slave; follow its master"
	case ours && all.Get("haEnable") != "true":
		reason = "has no open HA port: start it with haEnable=true; with access rules or enforced TLS, also set haSecretFile, haTLSDir or " +
			"haAllowedAddresses; its log says if haListenPort is taken"
	default:
		m.ours, m.hasModes = ours, all.Get("defaultMessageRequestMode") != ""
		m.javaTimer = !ours && all.Get("timerWheelEnable") == "true"
		return all, nil
	}
	return nil, fmt.Errorf("%w: %s %s", ErrUnsupported, m.addr, reason)
}

// haAddr returns the address of the HA port. Behind a port mapping it refuses to guess, because the same port number
// could belong to another broker.
func (m *master) haAddr(settings remoting.Fields) (string, error) {
	host, port, err := net.SplitHostPort(m.addr)
	if own := settings.Get("listenPort"); err == nil && own != port {
		err = fmt.Errorf("%w: %s is forwarded to port %s; give the HA address that leads to its port %s",
			ErrUnsupported, m.addr, own, settings.Get("haListenPort"))
	}
	return net.JoinHostPort(host, settings.Get("haListenPort")), err
}

// hasRecord reports whether the master confirms that it has the record of s at a physical offset.
func (m *master) hasRecord(ctx context.Context, s *assembly.Store, offset int64) (bool, error) {
	own, err := s.RawAt(offset)
	if err != nil {
		return false, nil // a blank or damage; the comparison starts earlier
	}
	r, _ := commitlog.Decode(own) // RawAt has checked it
	resp, err := m.call(ctx, remoting.ViewMessageByID, remoting.Int("offset", offset), remoting.String("topic", string(r.Topic)))
	if err != nil {
		// An offset inside a record can cause any failure. It is a break only if the next request fails too.
		_, err = m.state(ctx)
		return false, err
	}
	return bytes.Equal(resp.Body, own), nil
}

// adoptLayout sets the options that must match the master's. An existing copy keeps its dialect and its derived files.
func adoptLayout(o *rocketstore.Options, settings remoting.Fields, version string, isNew bool) error {
	f := settings.Reader()
	size := func(kind string) int64 {
		return cmp.Or(f.OptInt64("mappedFileSize"+kind, 0), f.OptInt64("mapedFileSize"+kind, 0))
	}
	if o.SegmentSize = size("CommitLog"); o.SegmentSize <= 0 {
		return fmt.Errorf("%w: its settings have no valid mappedFileSizeCommitLog", ErrUnsupported)
	}
	o.DelayLevels = settings.Get("messageDelayLevel")
	if f.OptBool("enableLmq") {
		o.ConsumerOffsetsFile = config.LMQOffsetsFile
	}
	if isNew {
		major, _, _ := strings.Cut(version, "_")
		o.Dialect = cmp.Or(settings.Get("dialect"), map[string]string{"V3": "3.1", "V4": "4.9"}[major], "5.3")
		o.QueueSegmentSize = size("ConsumeQueue")
		o.IndexSlots, o.IndexEntries = f.OptInt32("maxHashSlotNum", 0), f.OptInt32("maxIndexNum", 0)
		o.StateSegmentSize, o.RedoSegmentSize = f.OptInt64("tranStateTableMapedFileSize", 0), f.OptInt64("tranRedoLogMapedFileSize", 0)
	}
	return f.Err()
}
