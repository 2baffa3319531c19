// Package timer keeps the messages that wait in the timer of RocketMQ 5 from deletion. It does not deliver them.
package timer

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Service is the timer's [service.Service].
type Service struct {
	service.Passive
	store service.Store
	fsys  mappedfile.FS
}

// New returns the service of the store whose files are in fsys.
func New(store service.Store, fsys mappedfile.FS) *Service { return &Service{store: store, fsys: fsys} }

// Debt counts the messages that the timer has yet to deliver.
func (s *Service) Debt() (_ service.Debt, err error) {
	var done derive.TimerProgress
	q := s.store.Reader().Queue(systopic.Timer, 0)
	if q != nil {
		if done, err = s.progress(); err != nil {
			return nil, err
		}
	}
	return func(from, to int64, n *service.Owed) error {
		return reader.EachUnitWithin(q, from, to, func(at int64, u consumequeue.Unit) error {
			r, v, err := s.store.Reader().RecordOf(q, at, &u)
			if err != nil {
				return err
			}
			defer v.Release()
			if _, pending := done.Pending(&r); pending {
				n.Delayed++
			}
			return nil
		})
	}, nil
}

// progress returns how far RocketMQ's timer has come. Without its checkpoint, as in a copy, the clock decides.
func (s *Service) progress() (derive.TimerProgress, error) {
	var b [derive.TimerProgressSize]byte
	f, err := s.fsys.OpenFile(derive.TimerCheckpointFile, os.O_RDONLY, 0)
	if err == nil {
		_, err = f.ReadAt(b[:], 0)
		_ = f.Close() // nothing was written
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
		return derive.TimerProgress{}, err
	}
	p, ok := derive.DecodeTimerProgress(b[:])
	if !ok {
		p.ReadTime = s.store.Now()
	}
	return p, nil
}
