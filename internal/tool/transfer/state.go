package transfer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// StateLine is a line of an export that holds no record. Names are spelled as the store has them.
//
//	State   other fields
//	begin   Dialect, DelayLevels, Transactions, File (of the consumer offsets), KeepUnconsumed, RefuseWhenFull, NoKeptFiles
//	file    File, Text: a table of settings
//	queue   Topic, QueueID, Offset: where the queue ends
//	offset  Topic, QueueID, Group, Offset: what the group reads next
//	end     none; without this line the export is incomplete
type StateLine struct {
	State        string `json:"state"`
	Dialect      string `json:"dialect,omitempty"`
	DelayLevels  string `json:"delayLevels,omitempty"`
	Transactions string `json:"transactions,omitempty"` // the engine, if it is not the dialect's
	File         string `json:"file,omitempty"`
	Text         string `json:"text,omitempty"`
	Topic        string `json:"topic,omitempty"`
	QueueID      *int32 `json:"queueId,omitempty"`
	Group        string `json:"group,omitempty"`
	Offset       *int64 `json:"offset,omitempty"` // a queue offset

	KeepUnconsumed bool `json:"keepUnconsumed,omitempty"` // the rule of retention that the store has recorded
	RefuseWhenFull bool `json:"refuseWhenFull,omitempty"` // likewise
	NoKeptFiles    bool `json:"noKeptFiles,omitempty"`    // likewise
}

// outlastsImport reports whether the line means anything in the new store. New timers follow the old end of their queue.
func (l *StateLine) outlastsImport() bool {
	endsTimers := l.State == stateQueue && l.Topic == names.TimerTopic
	return endsTimers || !renumbers(l.Topic)
}

// The values of StateLine.State.
const (
	stateBegin  = "begin"
	stateFile   = "file"
	stateQueue  = "queue"
	stateOffset = "offset"
	stateEnd    = "end"
)

// settingTables returns the tables that travel as lines of the kind "file".
func settingTables() []config.Table {
	return []config.Table{new(config.Topics), new(config.SubscriptionGroups), new(config.RequestModes)}
}

// settingFiles returns the other files that travel as such lines.
func settingFiles() []string { return []string{layout.OrderInfo, layout.QueueMappings} }

// ErrHasState refuses an export with state where only messages can go.
var ErrHasState = errors.New("the export has state, which running brokers cannot take because they assign new queue offsets: " +
	"import it into a directory, or export again without --state")

// sourceState is what the state lines of an input say.
type sourceState struct {
	begin   *StateLine
	ended   bool
	tables  map[string]config.Table // by file
	files   map[string]string
	ends    map[names.Queue]int64
	offsets config.ConsumerOffsets
}

// add takes in one JSON object.
func (s *sourceState) add(object []byte) error {
	var l StateLine
	if err := json.Unmarshal(object, &l); err != nil {
		return fmt.Errorf("invalid line of state: %w", err)
	}
	if s.ends == nil {
		s.tables, s.files, s.ends = map[string]config.Table{}, map[string]string{}, map[names.Queue]int64{}
	}
	switch l.State {
	case stateBegin:
		return s.addBegin(&l)
	case stateEnd:
		s.ended = true
		return nil
	case stateFile:
		return s.addFile(l.File, l.Text)
	case stateQueue, stateOffset:
		return s.addOffset(&l)
	}
	return fmt.Errorf(`unknown "state" %.40q: use the release that wrote the export, or remove the line`, l.State)
}

func (s *sourceState) addBegin(l *StateLine) error {
	if s.begin != nil {
		return errors.New("the input has the state of two exports: export only one part with --state")
	}
	s.begin = l
	_, err := dialect.Parse(l.Dialect)
	if err == nil {
		_, err = derive.ParseDelayLevels(l.DelayLevels)
	}
	if want := rocketstore.StateTable.String(); l.Transactions != "" && l.Transactions != want {
		return fmt.Errorf(`"transactions" is %.40q, want %q or nothing`, l.Transactions, want)
	}
	if l.File != config.ConsumerOffsetsFile && l.File != config.LMQOffsetsFile {
		return fmt.Errorf(`"file" is %.80q, want %s or %s`, l.File, config.ConsumerOffsetsFile, config.LMQOffsetsFile)
	}
	return err
}

func (s *sourceState) addFile(name, text string) error {
	for _, t := range settingTables() {
		if t.File() != name {
			continue
		}
		if err := config.Decode([]byte(text), t); err != nil {
			return fmt.Errorf(`"text" of %s: %w`, name, err)
		}
		s.tables[name] = t
		return nil
	}
	if !slices.Contains(settingFiles(), name) {
		return fmt.Errorf(`import does not write the file %.80q: remove the line`, name)
	}
	s.files[name] = text
	return config.CheckSyntax(name, []byte(text))
}

func (s *sourceState) addOffset(l *StateLine) error {
	switch {
	case l.QueueID == nil || l.Offset == nil:
		return errors.New(`the line needs "queueId" and "offset"`)
	case !l.outlastsImport():
		return fmt.Errorf("import gives the records of %s new offsets: remove the line", l.Topic)
	case l.State == stateOffset: // RocketMQ stores any name and number
		s.offsets.Set(l.Topic, l.Group, *l.QueueID, *l.Offset)
		return nil
	case !derive.InRange(*l.Offset):
		return fmt.Errorf(`"offset" %d is not a queue offset`, *l.Offset)
	}
	key := names.Queue{Topic: l.Topic, ID: *l.QueueID}
	s.ends[key] = max(s.ends[key], *l.Offset)
	return consumequeue.CheckName(key.Topic, key.ID)
}

// present reports whether the input has a line of state.
func (s *sourceState) present() bool { return s.ends != nil }

// checkComplete refuses a part of an export with state. Its offsets could pass open jobs whose records are missing.
func (s *sourceState) checkComplete() error {
	complete := s.begin != nil && s.ended
	if !s.present() || complete {
		return nil
	}
	missing := stateEnd
	if s.begin == nil {
		missing = stateBegin
	}
	return fmt.Errorf(`the export lacks its line {"state":%q}, so it is incomplete: export again, or remove all lines that have "state"`, missing)
}

// topics returns the table of topics, which is empty without state.
func (s *sourceState) topics() *config.Topics {
	t, _ := s.tables[new(config.Topics).File()].(*config.Topics)
	return cmp.Or(t, new(config.Topics))
}

// refersTo reports whether the state depends on the offsets of a queue.
func (s *sourceState) refersTo(q names.Queue) bool {
	_, listed := s.ends[q]
	return listed && q.Topic != names.ScheduleTopic // the marks of its lines hold the progress
}

// HasState reports whether the input is an export with state.
func (s *Spool) HasState() bool { return s.state.present() }

// adoptState checks the state, and applies its policies.
func (s *Spool) adoptState() error {
	if end := s.state.ends[timerQueue()]; end > s.first[timerQueue()] {
		s.first[timerQueue()] = end
	}
	for name, t := range s.state.topics().Table.All() {
		if compactlog.IsCompacted(t) {
			s.compacted[name] = true
		}
		if kind, _ := t.Attributes.Get(queueTypeAttribute); kind == batchQueueType {
			t.Attributes.Delete(queueTypeAttribute) // its batches are unpacked
		}
	}
	return s.state.checkComplete()
}

// The attribute of a batch topic of 5.x.
const queueTypeAttribute, batchQueueType = "queue.type", "BatchCQ"

// configure sets the options that the caller has left open to those of the source.
func (s *sourceState) configure(o *rocketstore.Options) {
	if s.begin == nil {
		return
	}
	if s.begin.Transactions != "" && o.Dialect == "" {
		o.Transactions = cmp.Or(o.Transactions, rocketstore.StateTable)
	}
	o.Dialect = cmp.Or(o.Dialect, s.begin.Dialect)
	o.Recovery.DelayLevels = cmp.Or(o.Recovery.DelayLevels, o.DelayLevels, s.begin.DelayLevels)
	o.ConsumerOffsetsFile = cmp.Or(o.ConsumerOffsetsFile, s.begin.File)
	o.Retention.KeepUnconsumed = o.Retention.KeepUnconsumed || s.begin.KeepUnconsumed
	o.Retention.RefuseWhenFull = o.Retention.RefuseWhenFull || s.begin.RefuseWhenFull
	o.Retention.NoKeptFiles = o.Retention.NoKeptFiles || s.begin.NoKeptFiles
}
