package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// valueAt returns the message at a queue offset. Some keys never change, and some messages delete.
func valueAt(offset int64) (key, value string) {
	if offset%11 == 0 {
		return "only" + strconv.FormatInt(offset, 10), "kept"
	}
	if offset%5 != 0 {
		value = strconv.FormatInt(offset, 10)
	}
	return "k" + strconv.FormatInt(offset%13, 10), value
}

// slowSwap makes it likely that a kill hits a round while it replaces files.
func slowSwap(c faultfs.Call) error {
	if strings.HasPrefix(c.NewName, compactlog.Root) {
		time.Sleep(time.Millisecond)
	}
	return c.Do()
}

// compactForever puts while rounds and retention run without a pause.
func (v *victim) compactForever(l *ledger) error {
	fsys, err := mappedfile.OpenDir(v.Dir, nil)
	if err != nil {
		return err
	}
	o := v.options()
	o.FS = faultfs.On(fsys, faultfs.Rename, slowSwap)
	s, err := rocketstore.Open(v.Dir, o)
	if err != nil {
		return err
	}
	ctx, failed := context.Background(), make(chan error)
	if err := s.SetCompacted("Prices"); err != nil {
		return err
	}
	repeat := func(step func() error) {
		var err error
		for err == nil {
			err = step()
		}
		failed <- err
	}
	go repeat(func() error {
		time.Sleep(200 * time.Microsecond)
		q, _ := s.Queue("Prices", 0)
		key, value := valueAt(q.Max)
		if _, err := s.Put(ctx, msg("Prices", 0, value, "tag", key)); err != nil {
			return err
		}
		return l.record(entry{What: "put", Offset: q.Max})
	})
	go repeat(func() error {
		time.Sleep(time.Millisecond)
		_, err := s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
		return err
	})
	go repeat(func() error { return s.Compact(ctx, "Prices") })
	return <-failed
}

func TestAKillDuringRoundsLosesNoKey(t *testing.T) {
	longtest.Only(t)
	v, repaired := victim{Dir: golden.TempDir(t), Compact: true}, 0
	for v.Round = range *killRounds {
		v.patience = rand.N(20 * time.Millisecond)
		acknowledged := v.kill(t, 2+rand.IntN(100))
		if _, err := os.Stat(filepath.Join(v.Dir, compactlog.LogRoot, "Prices/0/0-unfinished-round")); err == nil {
			repaired++
		}
		o := v.options()
		o.Compaction.Every = time.Hour
		s, err := rocketstore.Open(v.Dir, o)
		require.NoError(t, err)
		q, _ := s.Queue("Prices", 0)
		require.Greater(t, q.Max, acknowledged[len(acknowledged)-1].Offset)
		want, got := map[string]string{}, map[string]string{}
		for offset := range q.Max {
			key, value := valueAt(offset)
			want[key] = value
		}
		for r, err := range s.Messages("Prices", 0, 0) {
			require.NoError(t, err)
			got[string(compactlog.Key(&r))] = string(r.Body)
		}
		for key, value := range want {
			last, _, err := s.Last(t.Context(), "Prices", 0, key)
			require.NoError(t, err)
			require.Equal(t, []string{value, value}, []string{got[key], string(last.Body)}, key)
		}
		require.NoError(t, s.Abandon())
	}
	t.Logf("%d of %d kills hit a swap", repaired, *killRounds)
}

func TestACleanStopTakesTrimmedMessagesOutOfTheFiles(t *testing.T) {
	o := (&victim{Compact: true}).options()
	o.FS, o.Compaction.Every = memfs.New(), time.Hour
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	require.NoError(t, s.SetCompacted("Prices"))
	_, err = s.PutBatch(t.Context(), []*message.Message{msg("Prices", 0, "1", "tag", "a"), msg("Prices", 0, "2", "tag", "b")})
	require.NoError(t, errors.Join(err, s.Checkpoint(t.Context()), s.Trim(t.Context(), "Prices", 0, 1), s.Close(t.Context())))
	dir, err := compactlog.Open(o.FS, compactlog.Options{ReadOnly: true})
	require.NoError(t, err)
	log, err := dir.Open(compactlog.Name{Topic: "Prices"})
	require.NoError(t, err)
	first, _ := log.Bounds()
	require.EqualValues(t, 1, first)
	require.NoError(t, log.Close())
}
