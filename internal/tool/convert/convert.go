// Package convert turns a store with kept files, or one of any 4.x or 5.x broker mode, into a plain store: one commit log folder,
// queue files and JSON settings. Real RocketMQ and this module both open the result. The source is only read.
//
//	source, err := read.Open(os.DirFS("store"))
//	...
//	report, err := convert.Store(ctx, source, "plain", nil)
//
// Consumers see the same queue offsets. Physical offsets change if the source has kept files or DLedger entries, or records are
// left out. The new log then starts after the end of the old one, and a table under config keeps old message ids valid for this module.
package convert

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options configure [Store]. The zero value, and nil, mean the defaults.
type Options struct {
	// Dialect is the line that will open the result, "4.9" or "5.3". Default: the line that wrote the source.
	// A store of 3.1 keeps its line.
	Dialect string
	// DropUncommitted leaves out the DLedger entries after the saved committed index. That index is up to three seconds
	// old, so acknowledged messages may be among them. Default: keep them.
	DropUncommitted bool
	// QueueSegmentSize is the length of the new queue segments in bytes. Default: as in the source, or 6,000,000.
	QueueSegmentSize int64
	// DelayLevels is messageDelayLevel. It matters only for delayed messages that have no queue unit in the source.
	DelayLevels string
	// BrokerName is brokerName. It matters only for the jobs in kvStore or in kept files, which RocketMQ delivers again only under
	// that name. Default: as the source's check points or topics show it, or "broker-a".
	BrokerName string
}

// Report describes a finished conversion.
type Report struct {
	Dialect string `json:"dialect"`
	Records int64  `json:"records"` // copied from the source
	Queues  int    `json:"queues"`
	// Moved is true if the records have new physical offsets.
	Moved bool `json:"moved"`
	// Lost lists what the source has and the result lacks. It is empty only if the same messages are pending for each
	// group in both, and every file of the source was understood.
	Lost []string `json:"lost"`
	// Notes explain the choices that were made, and the settings that a broker needs.
	Notes []string `json:"notes"`
}

// Store converts source into the new directory dir and compares the two. Stop the source's broker first. The directory
// appears only when it is complete and durable; until then its name ends in ".partial". Only its owner can read it.
func Store(ctx context.Context, source *read.Dir, dir string, o *Options) (*Report, error) {
	c := &conversion{source: source, report: Report{Lost: []string{}, Notes: []string{}}}
	if o != nil {
		c.opts = *o
	}
	return c.run(ctx, dir, c.write, c.prove)
}

// run plans the conversion, runs the steps on a partial directory, and publishes that as dir.
func (c *conversion) run(ctx context.Context, dir string, steps ...func(context.Context) error) (*Report, error) {
	dir = newdir.Resolve(dir)
	if _, err := os.Lstat(dir); err == nil {
		return nil, fmt.Errorf("%s: %w: a conversion creates a new directory", dir, fs.ErrExist)
	}
	c.dir, c.origins = dir+".partial", map[place]place{}
	deriver, release, err := c.source.Deriver(c.opts.DelayLevels, func(f finding.Finding) {
		c.notef("%s: missing delivery times are computed with the default levels; if the broker had others, use --delay-levels", f.File)
	})
	if err != nil {
		return nil, err
	}
	defer release()
	c.deriver = deriver
	if err := c.plan(ctx); err != nil {
		return nil, err
	}
	if err := os.Mkdir(c.dir, dirMode); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%w: remove it if an interrupted conversion left it", err)
	} else if err != nil {
		return nil, err
	}
	err = newdir.In(c.dir, func(target mappedfile.FS) error {
		c.target = target
		return finding.RunSteps(ctx, steps...)
	})
	if err == nil {
		err = newdir.Publish(c.dir, dir)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(c.dir))
	}
	return &c.report, nil
}

// The result is private, because the source may be, and may hold passwords.
const (
	dirMode  = 0o700
	fileMode = 0o600
)

// conversion is one run of Store. Its first pass over the source reports the findings, and the later ones ignore them.
type conversion struct {
	source  *read.Dir
	opts    Options
	deriver *derive.Deriver
	report  Report

	// Set by plan.
	rules            *dialect.Dialect // of the result
	layout           read.Layout
	sizes            read.Sizes
	marker           ownfile.Marker // of the source; zero if it has none
	logStart, logEnd int64          // of the source's segments
	keepBefore       int64          // records from this physical offset on are dropped: uncommitted entries, or an unfinished batch
	queues           map[names.Queue]*sourceQueue
	cluster          []byte // the last name that a record states
	broker           string // for new check points; set by readJobs
	jobs             *pops.State
	offsets          config.ConsumerOffsets // of the source's groups
	kept             *kept.List
	keptDamage       error                        // the first
	wasDelivered     func(*commitlog.Record) bool // of a kept delayed message

	dir        string
	target     mappedfile.FS
	result     *read.Dir        // target, once it is written
	tieredRoot string           // in the result, or ""
	deleted    derive.Deletions // by the physical offsets of the result
	origins    map[place]place  // of the records that have another place in the result, by that place
	added      int64            // records after those of the source
	// clean tells the first opening that all records are dispatched.
	clean ownfile.CleanStop
}

func (c *conversion) write(ctx context.Context) error {
	return finding.RunSteps(ctx, c.readJobs, c.writeMessages, c.writeSettings, c.writeAccess, c.copyTiered, c.copyState, c.reportCompacted, c.writeTimers,
		c.writeStates)
}

// prove reads the result back, and lists how it differs from the source.
func (c *conversion) prove(ctx context.Context) (err error) {
	if c.result, err = read.Open(os.DirFS(c.dir)); err != nil {
		return err
	}
	return finding.RunSteps(ctx, c.reportUnread, c.compare, c.compareCatalogs, c.comparePending)
}

func (c *conversion) targetIs5() bool { return c.report.Dialect == "5.3" }

// maxLost limits Report.Lost, since a ruined log has millions of findings.
const maxLost = 1000

func (c *conversion) lostf(format string, args ...any) {
	switch text := fmt.Sprintf(format, args...); {
	case len(c.report.Lost) > maxLost || slices.Contains(c.report.Lost, text):
	case len(c.report.Lost) == maxLost:
		c.report.Lost = append(c.report.Lost, "more than can be listed; run storectl check on the source")
	default:
		c.report.Lost = append(c.report.Lost, text)
	}
}

func (c *conversion) notef(format string, args ...any) {
	c.report.Notes = append(c.report.Notes, fmt.Sprintf(format, args...))
}
