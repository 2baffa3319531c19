package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// RocketMQ's protocol carries only the commit log. A copy that begins late fetches the kept files, the catalog and the compaction logs
// of a rocketstore master on further connections. It sends one of these instead of the first report, and the master repeats it.
// Then the copy sends the start of its log, and the master the state.
const (
	requestCatalog    int64 = -0x5253_0001
	requestCompaction int64 = -0x5253_0002
	requestKept       int64 = -0x5253_0003
)

const (
	// fetchEvery is the least time between two attempts at that state.
	fetchEvery = time.Minute
	// A copy that is about to end tries more often, because a member repairs the damage that the first attempt has met.
	lastAttempts, lastPause = 5, time.Second
)

// errStaged ends a link whose store must close, so that the master's compaction logs can take the place of its own.
var errStaged = errors.New("the compaction logs have arrived")

// errKept ends a link whose store must open again, so that its queues continue after the master's kept messages.
var errKept = errors.New("the kept files have arrived")

var errUnknownRequest = errors.New("the master does not know this request; upgrade it")

// sendState answers such a request.
func (f *feeder) sendState(ctx context.Context, request int64) (err error) {
	if err := binary.Write(f.conn, binary.BigEndian, request); err != nil {
		return err
	}
	var logStart int64
	if err := binary.Read(f.conn, binary.BigEndian, &logStart); err != nil {
		return err
	}
	if _, end := f.store.Bounds(); logStart < 0 || logStart > end {
		return fmt.Errorf("%w: the follower's log starts at offset %d, but this one ends at %d", ErrInvalid, logStart, end)
	}
	switch request {
	case requestCatalog:
		err = statesync.SendCatalog(ctx, f.store.Removals(), f.conn, logStart)
	case requestKept:
		err = f.store.SendKept(f.conn)
	default:
		err = f.store.Compactor().Share(ctx, f.conn, logStart)
	}
	return cmp.Or(err, statesync.ErrSent)
}

// fetchKept gives an empty copy the master's kept files, and notes where its log must begin. They come before the log, because a list
// fits only a log that starts at its boundary, and the passes of the copy must know all live records. The list may omit what ends
// later in the log, so the copy stays partial until fetchState.
func (l *link) fetchKept(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	source := statesync.Source{Open: func() (io.ReadWriteCloser, error) { return l.request(ctx, requestKept) }}
	err := statesync.AskKept(source, func(offer *statesync.KeptOffer) error {
		l.answered = true
		if err := l.store.FetchKept(ctx, offer, offer.LogStart); err != nil {
			return err
		}
		l.tables.keptBefore = offer.LogStart
		return nil
	})
	switch {
	case errors.Is(err, errUnknownRequest): // such a master keeps nothing
		l.tables.keptBefore = l.initial.start
	case errors.Is(err, mappedfile.ErrCorrupt):
		return fmt.Errorf("%w: a kept file of the master; try again, or run `storectl check` there: %w", ErrInvalid, err)
	case err != nil:
		return err
	}
	return errKept
}

// fetchState gets what a late copy lacks, if that is due. It reports whether compaction logs are staged.
func (l *link) fetchState(ctx context.Context) (staged bool, err error) {
	service, w := l.store.Compactor(), l.tables
	if !l.master.ours || time.Since(w.fetchedAt) < fetchEvery || !service.IsPartial() {
		return false, nil
	}
	service.KnowUpTo(0) // the master's files must reach up to the log
	w.fetchedFor, _ = l.store.Bounds()
	done, err := l.fetch(ctx, "catalog", requestCatalog, l.adoptCatalog)
	if done {
		done, err = l.fetch(ctx, "compacted topics", requestCompaction, func(from io.Reader) (err error) {
			staged, err = service.Stage(from)
			return err
		})
	}
	if done && !staged {
		return false, service.MarkWhole()
	} else if !done && err == nil {
		w.fetchedAt = time.Now()
	}
	return done, err
}

// fetch asks the master once, and reports whether adopt has succeeded. The copy goes on after a failure of the master.
func (l *link) fetch(ctx context.Context, name string, request int64, adopt func(io.Reader) error) (done bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	source := statesync.Source{Addr: l.master.addr, Open: func() (io.ReadWriteCloser, error) { return l.request(ctx, request) }}
	f := statesync.Fetch{Name: name, Adopt: adopt, Sources: func() []statesync.Source { return []statesync.Source{source} }}
	f.Wanted = func() bool { return !f.Adopted }
	f.Failed = func(err error) {
		if l.Logger != nil && ctx.Err() == nil {
			l.Logger.Warn("the copy may lack old keys and values; will retry", "err", err)
		}
	}
	err = f.Run(ctx)
	for n := 1; l.UntilCaughtUp && n < lastAttempts; n++ {
		if err != nil || f.Adopted || !wait.For(ctx, lastPause) {
			break
		}
		err = f.Run(ctx)
	}
	return f.Adopted, err
}

// request returns a connection on which the state follows. It closes when ctx ends.
func (l *link) request(ctx context.Context, request int64) (io.ReadWriteCloser, error) {
	raw, err := l.connectHA(ctx, l.haAddr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn, answer := timedConn{raw}, int64(0)
	if err = binary.Write(conn, binary.BigEndian, request); err == nil {
		err = binary.Read(conn, binary.BigEndian, &answer)
	}
	if err != nil || answer != request {
		return nil, cmp.Or(err, errUnknownRequest)
	}
	return conn, binary.Write(conn, binary.BigEndian, l.tables.fetchedFor)
}

// adoptCatalog takes only the values from before the copy's log. A cut of that log must take the later ones back.
func (l *link) adoptCatalog(from io.Reader) error {
	table, err := statesync.ReadCatalog(from)
	if err != nil {
		return err
	}
	own, err := catalog.Read(l.tables.fsys, catalog.BaseFile)
	if err != nil {
		return err
	}
	later := slices.DeleteFunc(slices.Collect(table.Values("")), func(e catalog.Entry) bool { return e.At < l.tables.fetchedFor })
	if start, _ := l.store.Bounds(); start != l.tables.fetchedFor {
		return fmt.Errorf("%w: the copy has deleted segments meanwhile", compactor.ErrTransfer)
	}
	table.Revert(catalog.Record{Entries: later}, own)
	return l.store.AdoptCatalog(table.AppendTo(nil))
}

// install replaces the store by a new one. If staged is set, that has the staged compaction logs.
func (w *tableWriter) install(ctx context.Context, reopen opener, staged bool) error {
	if err := w.store.Close(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	if start, _ := w.store.Bounds(); staged && start == w.fetchedFor { // else a deletion was under way, and the next link asks again
		if err := compactor.Install(w.fsys); err != nil {
			return err
		}
	}
	s, err := reopen()
	if err != nil {
		return err
	}
	w.store, w.hasEnds = s, false
	return s.Compactor().Anchor(ctx)
}
