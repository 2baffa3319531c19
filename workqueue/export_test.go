package workqueue_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// move replaces the stopped store with the import of its export, unless the export lacks something.
func (r *rig) move() (lacks error) {
	d, err := read.Open(readfs.Of(r.disk))
	r.ok(err)
	var lines bytes.Buffer
	out := json.NewEncoder(&lines)
	_, err = transfer.Export(r.ctx, d, &transfer.Writer{
		Line:  func(l transfer.Line) error { return out.Encode(l) },
		State: func(l transfer.StateLine) error { return out.Encode(l) },
		Warn:  func(err error) { lacks = errors.Join(lacks, err) },
	}, func(finding.Finding) {})
	r.ok(err)
	spool, err := transfer.NewSpool(r.ctx, &lines, r.TempDir())
	r.ok(err)
	r.disk = memfs.New()
	r.options.FS = r.disk
	options := r.options
	options.HoldDelayed = true
	_, err = transfer.Import(r.ctx, "", &options, spool, rocketstore.OpenContext)
	r.ok(errors.Join(err, spool.Close()))
	return lacks
}

func TestAnExportAfterASkipKeepsEachJob(t *testing.T) {
	bubble(t, func(r *rig) {
		pending := r.leaveJobs()
		own := r.records(func(c *commitlog.Record) bool {
			return !slices.Contains([]string{topic, "Filler", "Results"}, string(c.Topic))
		})
		r.ok(r.store.Close(r.ctx))
		whole, stopped := r.disk, r.now()
		for _, record := range longtest.Size(longtest.EveryNth(7, own), own) {
			what := fmt.Sprintf("%s/%d/%d %q", record.Topic, record.QueueID, record.QueueOffset, record.Body)
			holdsJobs := isCheckPoint(&record) && string(record.Topic) == names.TimerTopic || string(record.Topic) == retryTopic
			r.disk = copyOf(r, whole)
			r.options.FS = r.disk
			r.ahead.Store(stopped - time.Now().UnixMilli())
			harms["repair skip"](r, &record)
			warning := r.move()
			if holdsJobs {
				require.ErrorContains(r, warning, "goes back to its oldest message", what)
			}
			r.start()
			r.jump(24 * time.Hour)
			got := slices.Concat(r.drain(), r.drain())
			require.Subset(r, got, pending, what)
			r.ok(r.store.Abandon())
		}
	})
}
