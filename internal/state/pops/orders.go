package pops

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// OwnAttempt is the attempt id of an entry in revive.OrderFile that only repeats a mark. Such an entry is never read, because
// after a cut of the log its offset names another message.
const OwnAttempt = "rocketstore"

// LoadOrders reads revive.OrderFile, or its backup as RocketMQ does.
func LoadOrders(fsys mappedfile.FS) (revive.Orders, error) {
	var failure error
	for _, name := range []string{revive.OrderFile, revive.OrderFile + ".bak"} {
		orders, err := readOrders(fsys, name)
		if err == nil {
			return orders, nil
		}
		if failure == nil && !errors.Is(err, fs.ErrNotExist) {
			failure = &FileError{name, fmt.Errorf("%w; correct the file, or remove it to let its messages come again at once", err)}
		}
	}
	return revive.Orders{}, failure
}

func readOrders(fsys mappedfile.FS, name string) (revive.Orders, error) {
	text, err := safefile.Read(fsys, name, layout.Limit(name))
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, fs.ErrNotExist
	}
	return revive.DecodeOrders(text)
}

// FileError reports a file or folder with POP state that cannot be read.
type FileError struct {
	File string
	Err  error
}

func (e *FileError) Error() string { return e.File + ": " + e.Err.Error() }

func (e *FileError) Unwrap() error { return e.Err }

// UnreadableFiles returns the errors of the files whose jobs are missing from the state.
func (s *State) UnreadableFiles() (all []*FileError) {
	for _, err := range s.Unreadable {
		if file, ok := errors.AsType[*FileError](err); ok {
			all = append(all, file)
		}
	}
	return all
}

// addOrders takes over the ordered pops that the groups have not passed. Marks are newer, unless they count fewer tries.
func (r *Reader) addOrders(orders revive.Orders) error {
	for key, queues := range orders {
		topic, name := config.SplitKey(key)
		for id, o := range queues {
			if o.AttemptID == OwnAttempt {
				continue
			}
			gq := r.groupQueue(GroupQueueKey{Key{topic, name}, QueueKey{FromTopic, id}})
			if err := r.state.fill(gq); err != nil {
				return err
			}
			for _, m := range o.Messages {
				j := gq.Jobs[m.Offset]
				endedByReset := gq.ResetAt > 0 && o.Time <= gq.ResetAt
				setBack := gq.Next < o.Messages[0].Offset
				finished := m.Offset < gq.Next || gq.Done[m.Offset]
				hasNewerRecord := j != nil && j.Tries >= m.Tries
				switch {
				case endedByReset, setBack, finished, hasNewerRecord:
				case m.Acked:
					gq.Done[m.Offset] = true
				default:
					j = gq.job(m.Offset)
					j.hold(Mark{Tries: max(0, m.Tries), Since: o.Time, Deadline: m.Deadline})
					j.AttemptID, j.Adopted = o.AttemptID, true
				}
			}
		}
	}
	return nil
}
