package replica

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/recovery"
)

// Copy keeps a store directory equal to that of a running broker. Topics, groups, offsets and delay progress follow every
// five seconds. Master and Dir are required. Do not change the fields during [Copy.Run].
type Copy struct {
	// Master is the broker's host:port, as clients know it. For a replicated broker, name any member, or several separated
	// by commas. The copy learns the other members and follows the leader, unless HAAddr is set.
	Master string
	// HAAddr is the host:port of its HA port. Default: the host of Master and the broker's haListenPort.
	HAAddr string
	// Dir is the copy's directory. It is created if necessary.
	Dir string
	// Store holds further options, such as Retention. Run takes the sizes, dialect and delay levels from the master, and
	// turns off delayed delivery and transaction checks. Sync has no effect: the copy always syncs before it acknowledges.
	Store rocketstore.Options
	// UntilCaughtUp makes Run return once the copy has everything that the master had when Run connected.
	UntilCaughtUp bool
	// Credentials and TLS apply to requests on the client port.
	Credentials *network.Credentials
	TLS         *tls.Config
	// Protection applies to the HA port. With it, the copy refuses an unprotected master.
	Protection network.Protection
	// Dial opens the connections to both ports. Default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Logger receives breaks of the connection. Default: discard.
	Logger *slog.Logger

	keys        *protect.Keys // loaded from Protection
	tablesEvery time.Duration // tests change it
	tracker     tracker
	brokerGroup brokerGroup
}

// Status returns the current progress. It may be called from any goroutine.
func (c *Copy) Status() Status { return c.tracker.snapshot() }

// Run opens the directory, follows the master until ctx ends, and closes the directory. It returns nil only with
// UntilCaughtUp.
//
// Run fails if the first connection fails, and reconnects after later breaks. It also stops with a [*DivergedError],
// [ErrBehind], [ErrInvalid], [ErrUnsupported] or an error of the store.
func (c *Copy) Run(ctx context.Context) error {
	hasTarget := c.Dir != "" || c.Store.FS != nil
	if c.Master == "" || !hasTarget {
		return errors.New("replica: a Copy needs Master and Dir")
	}
	keys, err := protect.Load(c.Protection, c.Logger)
	if err != nil {
		return err
	}
	c.keys = keys
	if c.HAAddr != "" && strings.Contains(c.Master, ",") {
		return errors.New("replica: an HA address belongs to one broker: give one master, or no HA address")
	}
	c.tracker.setState(Connecting)
	defer c.tracker.setState(Stopped)
	client, err := remoting.NewClient(&remoting.ClientOptions{Dial: c.Dial, TLS: c.TLS, Credentials: c.Credentials})
	if err != nil {
		return err
	}
	defer client.Close()
	m := &master{client: client, brokerGroup: &c.brokerGroup}
	open, err := c.prepareStore(ctx, m)
	if err != nil {
		return err
	}
	writer := &tableWriter{fsys: c.Store.FS, master: m}
	if writer.store, err = open(); err != nil {
		return err
	}
	err = c.followMaster(ctx, writer, open)
	closeErr := writer.store.Close(context.WithoutCancel(ctx))
	endedNormally := err == nil || ctx.Err() != nil
	if closeErr != nil && endedNormally {
		return closeErr
	}
	return err
}

// opener opens the store of a copy.
type opener func() (*assembly.Store, error)

// prepareStore asks the master for the options of the store.
func (c *Copy) prepareStore(ctx context.Context, m *master) (opener, error) {
	settings, err := c.awaitMaster(ctx, m)
	if err != nil {
		return nil, err
	}
	state, err := m.state(ctx)
	if err != nil {
		return nil, err
	}
	isNew, err := c.isNew()
	if err != nil {
		return nil, err
	}
	o := c.Store
	o.HoldDelayed, o.Checks, o.Write = true, rocketstore.Checks{}, mappedfile.Pwrite
	o.Sync = rocketstore.SyncInterval // sendReports syncs, while further frames arrive
	o.Logger = cmp.Or(o.Logger, c.Logger)
	if err := adoptLayout(&o, settings, state.version, isNew); err != nil {
		return nil, err
	}
	keeps := settings.Get("keepUnconsumed") // RocketMQ has no such rule
	o.Retention.KeepUnconsumed = o.Retention.KeepUnconsumed || keeps == "true"
	o.Wiring.Guest = keeps == ""
	return func() (*assembly.Store, error) {
		o := o
		if err := c.adoptCompaction(&o.Compaction, settings); err != nil {
			return nil, err
		}
		s, err := rocketstore.OpenContext(ctx, c.Dir, &o)
		if wrong, ok := errors.AsType[*remedy.ContradictionError](err); ok && wrong.Option == "SegmentSize" { // the caller cannot change it
			return nil, &remedy.ContradictionError{Option: wrong.Option, File: wrong.File, Err: fmt.Errorf(
				"the master has segments of %d bytes, but this copy was made with another size; copy into an empty directory", o.SegmentSize)}
		}
		if err != nil {
			return nil, err
		}
		store := (*assembly.Store)(s)
		store.Compactor().KnowUpTo(0)
		return store, nil
	}, nil
}

// isNew reports whether the directory holds no messages yet.
func (c *Copy) isNew() (bool, error) {
	fsys := c.Store.FS
	if fsys == nil {
		var err error
		fsys, err = storedir.Place{Dir: c.Dir, LogDirs: c.Store.LogDirs}.OpenFS(true)
		if errors.Is(err, fs.ErrNotExist) {
			return true, nil
		} else if err != nil {
			return false, err
		}
		defer func() { _ = fsys.(io.Closer).Close() }() // only read
	}
	id, err := derive.Identify(fsys)
	if err != nil {
		return false, err
	}
	// The folders of a new copy exist already if they are volumes of their own.
	log, _ := fsys.ReadDir(derive.CommitLogDir) // Identify has reported any error
	queues, _ := fsys.ReadDir(recovery.QueueDir)
	settings, _ := fsys.ReadDir("config")
	return id.Empty || len(log)+len(queues)+len(settings) == 0, nil
}

// The pause before a reconnect doubles from minRetry to maxRetry.
const minRetry, maxRetry = 100 * time.Millisecond, 3 * time.Second

// followMaster runs one link after another.
func (c *Copy) followMaster(ctx context.Context, writer *tableWriter, reopen opener) error {
	if writer.fsys == nil {
		fsys, err := mappedfile.OpenDir(c.Dir, nil)
		if err != nil {
			return err
		}
		defer func() { _ = fsys.(io.Closer).Close() }() // each write is synced
		writer.fsys = fsys
	}
	if last := writer.store.Report().LastRecord; last >= 0 {
		for r, err := range writer.store.Records(last) {
			if err != nil {
				return err
			}
			writer.copiedUntil = r.StoreTimestamp
		}
	}
	for first, retry := true, minRetry; ; first, retry = false, min(2*retry, maxRetry) {
		l := &link{Copy: c, master: writer.master, store: writer.store, tables: writer, progressed: make(chan struct{}, 1)}
		err := l.run(ctx)
		_, curable := errors.AsType[linkError](err)
		neverReached := first && !l.answered && !errors.Is(err, errFollower)
		switch {
		case errors.Is(err, errCaughtUp):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errStaged), errors.Is(err, errKept):
			if err := writer.install(ctx, reopen, errors.Is(err, errStaged)); err != nil {
				return err
			}
			continue
		case !curable || neverReached:
			return err
		case c.Status().State == Following:
			retry = minRetry
		}
		c.tracker.setState(Connecting)
		if c.Logger != nil {
			c.Logger.Warn("no connection to the master; retrying", "err", err)
		}
		wait.For(ctx, retry)
		c.tracker.countReconnect()
	}
}

// findHA returns the address of the master's HA port.
func (c *Copy) findHA(ctx context.Context, m *master) (string, error) {
	settings, err := c.findMaster(ctx, m)
	addr := c.HAAddr
	if err == nil && addr == "" {
		addr, err = m.haAddr(settings)
	}
	if err != nil {
		return "", err
	}
	switch protected := settings.Get("haProtected") == "true"; {
	case protected && c.keys == nil:
		return "", fmt.Errorf("the HA port %s: %w", addr, protect.ErrMissing)
	case !protected && c.keys != nil: // the next leader of a group that is switching may have them
		return "", linkError{fmt.Errorf("%w: the HA port %s is not protected; set haSecretFile or haTLSDir at the master, or follow without",
			ErrCredentials, addr)}
	}
	return addr, nil
}

func (c *Copy) connectHA(ctx context.Context, addr string) (conn net.Conn, err error) {
	if c.Dial != nil {
		conn, err = c.Dial(ctx, addr)
	} else {
		conn, err = (&net.Dialer{Timeout: silenceLimit}).DialContext(ctx, "tcp", addr)
	}
	if err == nil && c.keys != nil {
		conn, err = c.keys.Client(ctx, conn, addr)
	}
	if err != nil {
		return nil, linkError{fmt.Errorf("connect to the master's HA port: %w", err)}
	}
	return conn, nil
}
