package assembly

import (
	"cmp"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// openParts opens log, queues and index without repairing them.
func (s *opener) openParts() error {
	budget := mappedfile.FitBudget(s.opts.MaxMapped, s.opts.Logger)
	flushEvery := cmp.Or(s.opts.FlushEvery, time.Duration(s.dialect.AsyncFlushMillis)*time.Millisecond)
	var err error
	s.log, err = commitlog.Open(s.fsys, &commitlog.Options{
		SegmentSize: s.shape.segment, ReadOnly: s.Mode().OnlyReads(), Sync: s.opts.Sync, SyncTimeout: s.opts.SyncTimeout, FlushEvery: flushEvery, Write: s.opts.Write,
		FlushThorough: 1, // always sync everything, even less than four pages
		NoSeal:        s.opts.NoSeal,
		Sparse:        s.opts.Sparse, Now: s.opts.Now, Budget: budget, Logger: s.opts.Logger, Populate: s.populate(), ZeroAhead: s.zeroAhead(),
	})
	if err != nil {
		return err
	}
	s.queues, err = consumequeue.OpenTable(s.fsys, recovery.QueueDir, &consumequeue.Options{
		MaxHole: derive.MaxFillerRun, SegmentSize: s.shape.queueSegment, ReadOnly: s.Mode().OnlyReads(), Budget: budget, Logger: s.opts.Logger,
	})
	if err == nil {
		err = s.queues.Load()
	}
	if err != nil {
		return nameOption(remedy.Option("QueueSegmentSize"), err)
	}
	if !s.opts.NoIndex {
		s.index, err = index.Open(s.fsys, recovery.IndexDir, &index.Options{
			Slots: s.shape.indexSlots, Entries: s.shape.indexEntries, Dialect: s.dialect, ReadOnly: s.Mode().OnlyReads(), Logger: s.opts.Logger,
		})
		if err != nil {
			return nameOption(remedy.Textf("%v and %v", remedy.Option("IndexSlots"), remedy.Option("IndexEntries")), err)
		}
	}
	if s.shape.engine == StateTable {
		if err := s.openTransactions(budget); err != nil {
			return err
		}
	}
	s.deriver = &derive.Deriver{Dialect: s.dialect, ReadTo: derive.ReadOffsets(s.progress.OffsetsFile())}
	derive.UseEnds(s.deriver, s.ends)
	s.parts = &recovery.Parts{FS: s.fsys, Log: s.log, Queues: s.queues, Index: s.index, Tx: s.tx, Derive: (*recovery.Deriver)(s.deriver), Hint: s.shape.positions, SizeUnsure: s.shape.unsure, Progress: s.progress}
	p := s.parts
	if err := s.learnLevels(p); err != nil {
		return err
	}
	if p.Checkpoint, p.Damaged, err = recovery.ReadCheckpoint(s.fsys); err != nil {
		return err
	}
	s.noCheckpoint = p.Checkpoint == recovery.Checkpoint{}
	p.Unclean, err = recovery.Aborted(s.fsys)
	return err
}

// populateAhead is how many bytes past the end of the log are faulted in early. A page fault costs more than the
// rest of a put.
const populateAhead = 16 << 20

// populate returns populateAhead if puts copy into the mapping and do not wait for a sync, else 0.
func (s *opener) populate() int64 {
	if s.opts.Write != mappedfile.Mapped || s.opts.Sync != commitlog.SyncInterval || s.opts.Sparse {
		return 0
	}
	return populateAhead
}

// zeroAhead returns how many bytes past the end of the log are filled with zeros. It applies when puts wait for a
// sync after pwrite, which is up to twice as fast on blocks that were written before.
func (s *opener) zeroAhead() int64 {
	if s.opts.Write != mappedfile.Pwrite || s.opts.Sync != commitlog.SyncGroup || s.opts.Sparse {
		return 0
	}
	return 4 << 20
}

// openTransactions opens the state table and the redo log without repairing them.
func (s *opener) openTransactions(budget *mappedfile.Budget) error {
	states, err := txstate.Open(s.fsys, txstate.Dir, &txstate.Options{
		SegmentSize: s.shape.stateSegment, ReadOnly: s.Mode().OnlyReads(), Budget: budget, Logger: s.opts.Logger,
	})
	if err != nil {
		return nameOption(remedy.Option("StateSegmentSize"), err)
	}
	s.tx = &recovery.Transactions{States: states}
	s.tx.Redo, err = redolog.Open(s.fsys, redolog.Dir, &redolog.Options{
		SegmentSize: s.shape.redoSegment, ReadOnly: s.Mode().OnlyReads(), Budget: budget, Logger: s.opts.Logger,
	})
	return nameOption(remedy.Option("RedoSegmentSize"), err)
}

// nameOption adds the store's name of an option if a part has refused its value. It returns any other error unchanged.
func nameOption(option remedy.Phrase, err error) error {
	if !errors.Is(err, remedy.ErrOptions) {
		return err
	}
	return remedy.Errorf("%v: %w", option, err)
}

// loadConfig reads the files of config/. A damaged file without a backup is an error, because treating it as empty
// would make every group start again. Only the progress of the delay levels can be found in the log.
func (s *opener) loadConfig() error {
	s.progress = progress.New(s.dialect.Name, s.opts.ConsumerOffsetsFile)
	for _, t := range append(s.progress.Files(), s.opts.Tables...) {
		notice, err := config.Load(s.fsys, t)
		damage, damaged := errors.AsType[*config.DamageError](err)
		if damaged && t.File() == layout.DelayOffsets {
			s.warnings = append(s.warnings, recovery.Warning{
				Kind: kinds.DelayProgress, File: damage.File, Offset: damage.Offset, Text: "the file cannot be read, so the log decides what was delivered",
			})
			s.progress.MarkUnsaved()
			continue
		}
		if damaged && !s.Mode().OnlyReads() {
			return &recovery.RefusedError{
				Kind: kinds.DamagedTable, File: damage.File, Offset: damage.Offset, Err: err,
				Text: damage.Err.Error() + "; nothing was changed: correct the file, restore it, or remove it and its .bak to start without it",
			}
		}
		if err != nil {
			return err
		}
		if notice != nil {
			s.warnings = append(s.warnings, recovery.Warning{Kind: notice.Kind, File: notice.File, Text: notice.Text})
		}
		if h, ok := t.(interface{ LacksTable() bool }); ok && h.LacksTable() {
			s.warnings = append(s.warnings, recovery.Warning{
				Kind: kinds.DamagedTable, File: t.File(),
				Text: "the file lacks its table and counts as empty; look for a misspelled name, or restore the file",
			})
		}
	}
	s.delayHistory.Lost = len(s.progress.Delays()) == 0
	if t := s.progress.OffsetsFile(); t.Ignored() != "" {
		s.opts.Logger.Warn("the store has two files of consumer offsets; only one is used", "file", t.File(), "ignored", t.Ignored())
	}
	asked, _ := s.opts.Compaction.sizes() // the options are checked
	var err error
	if s.shape.compaction, err = compactor.ChooseSizes(s.fsys, asked, s.shape.compaction, s.opts.Logger); err != nil {
		return err
	}
	if s.tiered, err = tiered.Load(s.fsys, s.opts.TieredDir); err != nil {
		return err
	}
	s.ends, err = ends.Load(s.fsys)
	return err
}

// refuseWithoutTiered returns the refusal of a writer whose tiered storage is out of reach, or nil.
func (s *opener) refuseWithoutTiered() *recovery.RefusedError {
	start, _ := s.log.Bounds()
	err := s.tiered.CheckMounted(start)
	if err == nil || s.opts.Restores {
		return nil
	}
	return &recovery.RefusedError{Kind: kinds.NotRead, File: tiered.MetadataFile, Err: err, Text: err.Error() + "; nothing was changed, and reading still works"}
}

// attachTiered adds the queues of tiered storage, before removals are applied to them.
func (s *opener) attachTiered() error {
	notices, err := s.tiered.Attach(tiered.Store{Log: s.log, Queues: s.queues, Removals: s.removals, Now: s.Now})
	for _, n := range notices {
		w := recovery.Warning{Kind: kinds.Tiered, File: n.File, Text: n.Text}
		if n.Loss {
			w.Kind = kinds.NotRead
		}
		s.report.Warnings = append(s.report.Warnings, w)
	}
	if err != nil || s.Mode().OnlyReads() {
		return err
	}
	return s.tiered.SaveFloors() // RocketMQ may be the one that deletes the evidence of a restart
}
