package assembly

import (
	"bytes"
	"cmp"
	"math/bits"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// shape holds the file sizes and formats of a store. The store's marker, config/rocketstore.json, records them.
type shape struct {
	segment, queueSegment     int64
	stateSegment, redoSegment int64
	engine                    Engine
	indexSlots, indexEntries  int32
	compaction                compactlog.Sizes  // as chosen, or zeros; existing files outrank them
	delayLevels               string            // messageDelayLevel, or "" if unknown
	recordCRC                 bool              // records end with a CRC property
	topicRules                bool              // a guest has found Marker.HasTopicRules
	positions                 *derive.Positions // from the marker, or nil
	unsure                    bool              // the segment size rests on a single file
}

// Default sizes in every line of RocketMQ.
const (
	defaultSegment      = derive.DefaultLogSize
	defaultQueueSegment = 6_000_000
)

// chooseShape determines the dialect and the sizes. The options, the store's marker and the files must agree.
func (s *opener) chooseShape() error {
	id, err := derive.Identify(s.fsys)
	if err == nil && !s.Mode().OnlyReads() {
		err = recovery.CheckWritable(id)
	}
	if err != nil {
		return err
	}
	marker, err := derive.LoadMarker(s.fsys)
	if err != nil {
		return err
	}
	if err := derive.CheckVersion(marker); err != nil {
		return err
	}
	if err := s.chooseDialect(id, marker); err != nil {
		return err
	}
	if id.Empty { // a store without messages may change its sizes
		if err := s.fitSizes(marker); err != nil {
			return err
		}
		o := &s.opts
		marker.SegmentSize, marker.QueueSegmentSize = cmp.Or(o.SegmentSize, marker.SegmentSize), cmp.Or((o.QueueSegmentSize+19)/20*20, marker.QueueSegmentSize)
		marker.StateSegmentSize, marker.RedoSegmentSize = cmp.Or(o.StateSegmentSize, marker.StateSegmentSize), cmp.Or(o.RedoSegmentSize, marker.RedoSegmentSize)
		marker.IndexSlots, marker.IndexEntries = cmp.Or(o.IndexSlots, marker.IndexSlots), cmp.Or(o.IndexEntries, marker.IndexEntries)
	}
	if err := s.chooseSizes(id, marker); err != nil {
		return err
	}
	if err := s.chooseIndex(id, marker); err != nil {
		return err
	}
	s.shape.delayLevels, s.shape.recordCRC = marker.DelayLevels, marker.RecordCRC
	s.shape.compaction = compactlog.Sizes{Log: marker.CompactionLogSize, Units: marker.CompactionQueueSize}
	if err := s.checkFit(); err != nil {
		return err
	}
	if s.opts.Guest && marker.KeepUnconsumed {
		s.opts.Retention.KeepUnconsumed = true
		s.opts.Retention.RefuseWhenFull = s.opts.Retention.RefuseWhenFull || marker.RefuseWhenFull
	}
	if s.opts.Guest && marker.NoKeptFiles {
		s.opts.Retention.NoKeptFiles = true
	}
	s.shape.topicRules = s.opts.Guest && marker.HasTopicRules
	s.delayHistory.Marker = marker.DelayProgress
	s.lastStop, s.shape.positions = marker.Clean, derive.PositionsOf(s.fsys, marker.Clean)
	if s.shape.positions != nil && s.ignoreIndexMark {
		s.shape.positions.Index = nil
	}
	return nil
}

func (s *opener) chooseDialect(id *derive.Identity, marker *ownfile.Marker) error {
	name := cmp.Or(s.opts.Dialect, marker.Dialect, "4.9")
	if err := derive.CheckLine(id, marker, s.opts.Dialect); err != nil {
		return err
	}
	if !id.Empty && s.opts.Dialect == "" {
		name = id.Line
	}
	d, err := derive.DialectOf(id, name)
	if err != nil && s.opts.Dialect != "" {
		return remedy.WrongOptions(remedy.Errorf("%v: %w", remedy.Option("Dialect"), err))
	}
	if err != nil {
		return err
	}
	s.dialect = d
	return s.chooseEngine(id, marker)
}

// chooseEngine selects the transaction engine. An existing store keeps its engine.
func (s *opener) chooseEngine(id *derive.Identity, marker *ownfile.Marker) error {
	shown := HalfTopic
	stateTable, known := derive.ShownEngine(id, marker)
	if s.dialect.HasStateTable || stateTable {
		shown = StateTable
	}
	s.shape.engine = cmp.Or(s.opts.Transactions, shown)
	engineIsFixed := known || s.dialect.HasStateTable
	if !id.Empty && engineIsFixed && s.shape.engine != shown {
		return remedy.WrongOptions(remedy.Errorf("%v %v requested, but the directory uses %v; leave the option out, because a store keeps its engine",
			remedy.Option("Transactions"), s.shape.engine, shown))
	}
	return nil
}

// fileKind describes the sizes that one kind of file can have.
type fileKind struct {
	option                remedy.Option
	standard, least, unit int64
}

// chooseSizes determines the size of each kind of segment.
func (s *opener) chooseSizes(id *derive.Identity, marker *ownfile.Marker) (err error) {
	o := &s.opts
	logSize, logCut := id.CommitLog, false
	if logSize.Alone && marker.SegmentSize == 0 && logSize.Bytes != defaultSegment {
		logSize, logCut = s.examineOnlySegment(logSize)
	}
	s.shape.unsure = logSize.Alone && marker.SegmentSize == 0 && o.SegmentSize == 0
	choose := func(k fileKind, asked int64, shown derive.Size, saved int64, cut bool) (size int64) {
		if err == nil {
			size, err = s.chooseSize(k, asked, shown, saved, cut)
		}
		return size
	}
	derived := func(k fileKind, asked int64, shown derive.Size, saved int64) int64 {
		cut := saved == 0 && shown.Bytes != k.standard && shown.Bytes != asked && s.endsBeforeLog(shown)
		if cut && asked == 0 { // the log has all that the file has lost
			asked = derive.GuessSize(shown.Start(), shown.Bytes, k.standard, k.unit)
		}
		return choose(k, asked, shown, saved, cut)
	}
	s.shape.segment = choose(fileKind{"SegmentSize", defaultSegment, commitlog.MinSegmentSize, 1}, o.SegmentSize, logSize, marker.SegmentSize, logCut)
	s.shape.queueSegment = derived(fileKind{"QueueSegmentSize", defaultQueueSegment, consumequeue.UnitSize, consumequeue.UnitSize},
		(o.QueueSegmentSize+19)/20*20, id.Queue, marker.QueueSegmentSize)
	s.shape.stateSegment = derived(fileKind{"StateSegmentSize", txstate.DefaultSegmentSize, txstate.RecordSize, txstate.RecordSize},
		o.StateSegmentSize, id.StateTable, marker.StateSegmentSize)
	s.shape.redoSegment = derived(fileKind{"RedoSegmentSize", redolog.DefaultSegmentSize, redolog.UnitSize, redolog.UnitSize},
		o.RedoSegmentSize, id.Redo, marker.RedoSegmentSize)
	return err
}

// endsBeforeLog reports whether a lone derived file was cut between two units. After a crash it may just be full.
func (s *opener) endsBeforeLog(size derive.Size) bool {
	if !size.Alone {
		return false
	}
	unclean, _ := recovery.Aborted(s.fsys) // openParts reports the error
	return !unclean && size.EndsBeforeLog(s.fsys)
}

// examineOnlySegment reads a file of the log whose length nothing else confirms. It reports whether the file was cut short.
func (s *opener) examineOnlySegment(size derive.Size) (_ derive.Size, cut bool) {
	end := derive.ReadLogEnd(s.fsys, size.File)
	// No checksum covers a blank. Sizes are round numbers, so the rounder one is right.
	rounder := bits.TrailingZeros64(uint64(end.Blank)) > bits.TrailingZeros64(uint64(size.Bytes))
	confirmsLength := end.Blank == size.Bytes
	correctsLength := end.Blank > size.Bytes && rounder && size.Start()%end.Blank == 0
	if confirmsLength || correctsLength {
		return derive.Size{Bytes: end.Blank, File: size.File}, false
	}
	// After a clean stop recovery refuses the file itself, and lists the missing messages.
	unclean, _ := recovery.Aborted(s.fsys) // openParts reports the error
	leftToRecovery := s.opts.SegmentSize == 0 && !unclean
	return size, end.Cut && !leftToRecovery
}

// chooseSize returns the size of one kind of file. If the files were cut short and do not show the size, the marker decides, and
// then the option. cut is true if their content shows that.
func (s *opener) chooseSize(k fileKind, asked int64, shown derive.Size, saved int64, cut bool) (int64, error) {
	impossibleLength := shown.Bytes < k.least || shown.Or(0) == 0
	looksCut := cut || impossibleLength
	cut = shown.Bytes != 0 && looksCut
	if saved != 0 {
		cutFromSaved := cut && shown.Bytes < saved
		filesAgree := shown.Or(saved) == saved || cutFromSaved
		optionAgrees := asked == 0 || asked == saved
		if filesAgree && optionAgrees {
			return saved, nil
		}
	}
	var guess int64
	if cut {
		guess = derive.GuessSize(shown.Start(), shown.Bytes, k.standard, k.unit)
	}
	damageExpected := shown.Alone && s.opts.Recovery.OnDamage != recovery.Refuse
	mayBeCut := cut || damageExpected
	cutFromAsked := mayBeCut && shown.Bytes < asked && shown.Start()%asked == 0
	filesAllowAsked := shown.Allows(asked) || cutFromAsked
	switch {
	case saved == 0 && filesAllowAsked:
		return asked, nil
	case asked == 0 && cut && s.Mode().OnlyReads(): // any size will do for reading
		return guess, nil
	case asked == 0 && cut:
		return 0, &mappedfile.CorruptError{File: shown.File, Offset: shown.Bytes, Err: remedy.Errorf(
			"the file has %d bytes and was cut short; nothing shows its real length: copy it again, or %v "+
				"(a guess: use the broker's size if you know it)", shown.Bytes, remedy.Reopen{Size: k.option, Bytes: guess})}
	case asked != 0 && shown.Bytes != 0 && asked != shown.Bytes:
		if !cut && derive.IsSound(shown, saved, k.standard) && !k.looksDamaged(shown, saved, asked) {
			return 0, contradiction(shown.File, k.option, shown.Bytes, asked)
		}
		return 0, &mappedfile.CorruptError{File: shown.File, Err: remedy.Errorf("the file has %d bytes, %v %d asked for", shown.Bytes, k.option, asked)}
	case asked != 0 && shown.Bytes == 0 && saved != 0 && asked != saved:
		return 0, contradiction(layout.Marker, k.option, saved, asked)
	}
	return cmp.Or(shown.Bytes, asked, saved, k.standard), nil
}

// looksDamaged reports whether the only evidence for a size is one segment of the log with an odd length. People choose round sizes.
func (k fileKind) looksDamaged(shown derive.Size, saved, asked int64) bool {
	round := func(size int64) bool { return size%1024 == 0 || size%1000 == 0 }
	onlyEvidence := k.unit == 1 && shown.Alone && saved == 0
	return onlyEvidence && !round(shown.Bytes) && round(asked)
}

// contradiction returns the error for a size that differs from the one that a healthy store shows in a file.
func contradiction(file string, option remedy.Option, has, asked int64) error {
	return &remedy.ContradictionError{Option: option, File: file, Err: remedy.Errorf(
		"%v %d asked for, but the store was made with %d and keeps that size; leave the option out, or set it to %[3]d", option, asked, has)}
}

func (s *opener) chooseIndex(id *derive.Identity, marker *ownfile.Marker) error {
	asked := index.Shape{Slots: s.opts.IndexSlots, Entries: s.opts.IndexEntries}
	shown := index.Shape{Slots: id.IndexSlots, Entries: id.IndexEntries}
	saved := index.Shape{Slots: marker.IndexSlots, Entries: marker.IndexEntries}
	if err := s.checkIndex(asked, shown, saved, id.IndexFile); err != nil {
		return err
	}
	s.shape.indexSlots = cmp.Or(shown.Slots, asked.Slots, saved.Slots, index.DefaultSlots)
	s.shape.indexEntries = cmp.Or(shown.Entries, asked.Entries, saved.Entries, index.DefaultEntries)
	return nil
}

// checkIndex refuses a shape that differs from the one that a file shows, or else from the saved one. Zeros mean unknown.
func (s *opener) checkIndex(asked, shown, saved index.Shape, file string) error {
	unknown, standard := index.Shape{}, index.Shape{Slots: index.DefaultSlots, Entries: index.DefaultEntries}
	if asked == unknown {
		return nil
	}
	// A file of a wrong length shows a wrong shape. RocketMQ may have written the index again since the marker was saved.
	has, sound := shown, shown == saved || shown == standard
	switch length, anyFile := derive.IndexLength(s.fsys); {
	case saved != unknown && shown == unknown:
		has, sound, file = saved, true, layout.Marker
	case saved != unknown:
	case shown != unknown:
		sound = length == shown.Size()
	case length == standard.Size() && asked.Size() != length && !s.opts.NoIndex: // a file without keys shows only its length
		has, sound, file = standard, true, anyFile
	}
	for _, c := range []struct {
		option     remedy.Option
		asked, has int32
	}{{"IndexSlots", asked.Slots, has.Slots}, {"IndexEntries", asked.Entries, has.Entries}} {
		switch {
		case c.asked == 0 || c.has == 0 || c.asked == c.has:
		case sound:
			return contradiction(file, c.option, int64(c.has), int64(c.asked))
		default:
			return &mappedfile.CorruptError{File: file, Err: remedy.Errorf("the file has %d, %v %d asked for", c.has, c.option, c.asked)}
		}
	}
	return nil
}

// checkPlaces refuses a store in which a file or folder has been replaced by something of another type.
func (s *opener) checkPlaces(fsys mappedfile.FS) error {
	if !s.Mode().isMember() && belongsToGroup(fsys) {
		return ErrMember
	}
	files := []string{
		catalog.BaseFile, catalog.CacheFile,
		layout.Marker, layout.Ends, config.ConsumerOffsetsFile, config.LMQOffsetsFile,
		(&config.DelayOffsets{}).File(), (&config.Topics{}).File(),
	}
	for _, t := range s.opts.Tables {
		files = append(files, t.File())
	}
	return recovery.CheckPlaces(fsys, files...)
}

// crcSampleSegments is how many of the last segments findPropertyCRC samples.
const crcSampleSegments = 4

// chooseEncoding creates the encoder. It decides whether all new records get the CRC property, and whether reads check it.
func (s *opener) chooseEncoding() {
	s.shape.recordCRC = s.shape.recordCRC || s.opts.RecordCRC || s.findPropertyCRC(s.report.LastRecord)
	if s.shape.recordCRC {
		s.log.CheckPropertyCRC()
	}
	s.encoder = &change.Encoder{
		Dialect: s.dialect, Host: s.opts.StoreHost, Queues: s.queues,
		RecordCRC: s.shape.recordCRC, NoSeal: s.opts.NoSeal, StateTable: s.tx != nil,
	}
}

// findPropertyCRC reports whether the log's records end with the CRC property, which 5.2 and later may require.
// One such record is enough, because programs that do not know the property may have written later records.
func (s *opener) findPropertyCRC(last int64) bool {
	places := []int64{last}
	segments := s.log.Queue().Segments()
	for _, f := range segments[max(0, len(segments)-crcSampleSegments):] {
		places = append(places, f.Start)
	}
	for _, at := range places {
		r, v, err := s.log.ReadCopy(at)
		if err != nil {
			continue
		}
		stored, computed, ok := commitlog.PropertyCRC(v.Bytes()[:r.Size])
		isStale := stored != computed && commitlog.VerifyPropertyCRC(v.Bytes()[:r.Size]) == nil
		// Records with zeros, and those that replace skipped damage, may have the property in any store.
		ok = ok && !isStale && bytes.IndexByte(r.Properties, 0) < 0 && string(r.Topic) != derive.LostTopic
		v.Release()
		if ok {
			return true
		}
	}
	return false
}

// learnLevels determines the delay levels of the stored messages. Recovery needs them to rebuild missing units.
func (s *opener) learnLevels(p *recovery.Parts) error {
	for _, levels := range []string{s.opts.DelayLevels, s.opts.Recovery.DelayLevels} {
		if _, err := derive.ParseLevelsOption(levels); err != nil {
			return err
		}
	}
	shown, err := s.deriver.StoredDelays(p.FS, p.Log, p.Queues)
	if err != nil {
		return err
	}
	from := derive.LevelSources{Asked: s.opts.Recovery.DelayLevels, Saved: s.shape.delayLevels, Default: s.opts.DelayLevels, Shown: shown}
	if s.shape.positions != nil {
		from.SavedFrom = s.shape.positions.Dispatched
	}
	return s.deriver.LearnLevels(from)
}

// chooseLevels sets the delay levels for new messages and for the store's marker. A tool that holds delayed messages
// and received no levels does not know the broker's levels, so it records none.
func (s *opener) chooseLevels() {
	if s.opts.DelayLevels != "" {
		s.deriver.Levels, _ = derive.ParseDelayLevels(s.opts.DelayLevels) // learnLevels has parsed it
	}
	if s.opts.DelayLevels != "" || s.opts.Recovery.DelayLevels != "" || s.shape.delayLevels != "" || !s.Mode().Holds() {
		s.shape.delayLevels = s.deriver.Levels.String()
	}
}
