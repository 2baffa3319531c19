package assembly

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// admitNew is admit plus the size limit for new messages. It reads the properties into a, and refuses a time of delivery that it
// would not keep.
func (s *Store) admitNew(m *message.Message, a *putProperties) error {
	if err := s.admit(m); err != nil {
		return err
	}
	if err := s.encoder.CheckRoomForCRC(m); err != nil {
		return err
	}
	if err := s.CheckSize(m); err != nil {
		return err
	}
	a.read(m.Properties)
	if a.light != "" {
		if err := s.encoder.CheckLight(m, a.light); err != nil {
			return err
		}
	}
	if err := s.encoder.CheckRoomForLetter(m); err != nil {
		return err
	}
	if a.delay == "" && !a.timed {
		return nil
	}
	return s.readDeliveryTime(m, a)
}

// CheckSize refuses a new message that is too large.
func (s *Store) CheckSize(m *message.Message) error {
	return commitlog.CheckSize(m, s.dialect, s.maxMessageSize.Load())
}

// admitAgain is admitNew for a message that was accepted once. It is exempt from the limit, which may have been lowered since.
func (s *Store) admitAgain(m *message.Message, a *putProperties) error {
	a.read(m.Properties)
	if err := s.admit(m); err != nil {
		return err
	}
	if err := s.encoder.CheckLight(m, a.light); err != nil {
		return err
	}
	if change.HasZeros(m.Properties) { // without the checksum, recovery could take the record for a torn one
		return s.encoder.CheckRoomForCRC(m)
	}
	return nil
}

// admit returns an error if the store cannot accept the message.
func (s *Store) admit(m *message.Message) error {
	if err := s.CheckAcceptsPuts(); err != nil {
		return err
	}
	return s.encoder.Check(m)
}

// putProperties holds the message properties that control a put. An absent property is empty.
type putProperties struct {
	prepared, delay, light string
	loose                  bool       // the caller has asked not to wait for the sync
	timed                  bool       // a name begins like those of the timer properties
	ofJob                  bool       // a name begins with reserved.JobPrefix
	wish                   timer.Wish // set by readDeliveryTime
	wait                   Wait       // set by Store.schedule
}

// read extracts the properties in one pass. Every put needs them, so it skips other items without splitting them.
func (a *putProperties) read(p message.Properties) {
	wait := ""
	for rest := string(p); rest != ""; {
		item := rest
		if i := strings.IndexByte(rest, 2); i >= 0 {
			item, rest = rest[:i], rest[i+1:]
		} else {
			rest = ""
		}
		switch {
		case item == "":
		case item[0] == 'T':
			readValue(item, message.PropertyTransactionPrepared+"\x01", &a.prepared)
			a.timed = a.timed || strings.HasPrefix(item, "TIMER_DE")
		case item[0] == 'D':
			readValue(item, message.PropertyDelay+"\x01", &a.delay)
		case item[0] == 'W':
			readValue(item, message.PropertyWait+"\x01", &wait)
		case item[0] == '_':
			a.ofJob = a.ofJob || strings.HasPrefix(item, reserved.JobPrefix)
		case item[0] == 'I':
			readValue(item, message.PropertyMultiDispatch+"\x01", &a.light)
		}
	}
	a.loose = wait != "" && change.AsksNotToWait(wait, p)
}

// asNewJob returns m, or a copy without the id and the name of the job from which it was forwarded.
func (a *putProperties) asNewJob(m *message.Message) *message.Message {
	if !a.ofJob {
		return m
	}
	own := *m
	own.Properties = reserved.WithoutJob(m.Properties)
	return &own
}

// waits reports whether the put waits for a sync.
func (a *putProperties) waits() bool { return !a.loose }

// mayWait reports whether the message asks for a later delivery.
func (a *putProperties) mayWait() bool { return a.wish.Due > 0 || a.delay != "" }

// prepares reports whether a flag or property of m begins a transaction. Retries and dead letters never begin one,
// although they may still carry those marks.
func (a *putProperties) prepares(m *message.Message) bool {
	kind := m.SysFlag.Transaction()
	byProperty := kind == 0 && a.prepared == "true"
	marked := kind == message.FlagPrepared || byProperty
	return marked && !strings.HasPrefix(m.Topic, names.RetryPrefix) && !strings.HasPrefix(m.Topic, names.DeadLetterPrefix)
}

// readValue sets value to what follows prefix in item, if anything does.
func readValue(item, prefix string, value *string) {
	if len(item) > len(prefix) && item[:len(prefix)] == prefix {
		*value = item[len(prefix):]
	}
}

// readDeliveryTime sets a.wish, and refuses a later delivery that the store cannot keep.
func (s *Store) readDeliveryTime(m *message.Message, a *putProperties) (err error) {
	if a.delay != "" {
		if _, err := strconv.Atoi(a.delay); err != nil {
			return &commitlog.LimitError{What: "property " + message.PropertyDelay, Text: fmt.Sprintf("%.40q is not a delay level, want a number", a.delay)}
		}
	}
	delayed := s.delays.LevelOf(m.Topic, a.delay) > 0 && !a.prepares(m)
	if delayed || m.Topic == names.TimerTopic || names.ReadByStore(m.Topic) {
		return nil // as in RocketMQ, a level replaces a timer
	}
	a.wish, err = timer.WishOf(m.Properties, s.Now())
	if a.wish.Due > 0 && a.prepares(m) {
		return &commitlog.LimitError{What: "property " + a.wish.Property, Text: "a message that begins a transaction cannot have a time of delivery"}
	}
	return err
}

// Limits are the options that a broker changes in an open store, besides retention. 0 means a default.
type Limits struct {
	MessageSize int32
	Checks      transaction.Limits
}

// SetLimits changes the limits on new messages and transactions. Only one goroutine at a time may call it.
func (s *Store) SetLimits(ctx context.Context, l Limits) {
	s.maxMessageSize.Store(l.MessageSize)
	_ = s.WaitWritten(ctx) // while dispatch is stalled, the last transactions count as new
	s.engine.SetLimits(l.Checks)
}

// deletesKeys reports whether a change only deletes keys of compacted topics, and at least one that exists. That makes room.
func (s *Store) deletesKeys(ctx context.Context, c *change.Change) bool {
	found := false
	for rest := c.Records; len(rest) > 0; rest = rest[change.RecordSize(rest):] {
		r, err := commitlog.Decode(rest)
		topic := string(r.Topic)
		if topic == names.BatchTopic {
			continue
		}
		if err != nil || len(r.Body) > 0 || !s.compactor.Has(topic) {
			return false
		}
		if !found {
			key := message.Lookup(r.Properties, message.PropertyKeys)
			last, ok, _ := s.Last(ctx, topic, r.QueueID, string(key)) // after a failure the refusal stands
			found = ok && len(last.Body) > 0
		}
	}
	return found
}
