package broker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Ready reports whether the broker has no [Broker.Problem].
func (b *Broker) Ready() bool { return b.Problem() == "" }

// Problem returns why the broker is not ready, or "". A ready broker serves requests, its store works, and it can register with
// one of its name servers, if it has any. Its role lets it acknowledge sends.
// A broker with a full disk is ready, so that consumers still reach it.
func (b *Broker) Problem() string {
	if !b.serving.Ready() || !b.core.Healthy() {
		return "not serving"
	}
	if b.opts.SyncMaster {
		return syncMasterProblem
	}
	return b.registrar.Problem()
}

const syncMasterProblem = "brokerRole=SYNC_MASTER needs a slave that confirms sends, and this broker never has one, " +
	"so sends get SLAVE_NOT_AVAILABLE: use --peers to replicate each send, or set brokerRole=ASYNC_MASTER"

// watchDir refuses sends while the store's path does not lead to the open store, because the next start would not find
// their messages. The store itself works on in a folder that has moved.
func (b *Broker) watchDir() {
	if b.opts.Store.FS != nil {
		return
	}
	dir, err := filepath.Abs(b.opts.Dir)
	opened, statErr := os.Stat(dir)
	if err = errors.Join(err, statErr); err != nil {
		b.opts.Logger.Warn("cannot watch the store's folder", "dir", b.opts.Dir, "err", err)
		return
	}
	b.every(time.Second, time.Second, func() {
		now, err := os.Stat(dir)
		replaced := err == nil && !os.SameFile(opened, now)
		moved := errors.Is(err, fs.ErrNotExist) || replaced
		switch was := b.core.SetMoved(moved); {
		case moved && !was:
			b.opts.Logger.Error("the store's folder was removed, moved or unmounted: sends are refused until it is back", "dir", dir)
		case was && !moved:
			b.opts.Logger.Info("the store's folder is back", "dir", dir)
		}
	})
}
