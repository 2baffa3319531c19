package archived

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The kinds of archives.
const (
	Compaction = "compaction"
	Tiered     = "tiered"
)

// Title returns the name of a kind of archive in a sentence.
func Title(kind string) string {
	if kind == Tiered {
		return "tiered storage"
	}
	return "the compaction log"
}

// Name names a queue.
type Name = compactlog.Name

// Set is what a store keeps beyond its commit log. It is empty for an ordinary store.
type Set struct {
	Queues    []*Queue // sorted by name
	Compacted []string // the compacted topics, sorted
	Unread    []Unread

	tiered *tiered.Dir
}

// Unread is a part of a store that is not read.
type Unread struct {
	File, Text string
	// Served is false for files that are left over, and that no broker would serve.
	Served bool
	// Holds reports whether the part may have messages of a topic and queue. "" means any topic, and nil any queue.
	Holds func(topic string, queue *int32) bool
}

// Find lists the archives of a store, without reading their messages. tieredDir may be "". The caller closes the result.
func Find(store mappedfile.FS, tieredDir string) *Set {
	s, queues := &Set{}, map[Name]*Queue{}
	queue := func(n Name) *Queue {
		if queues[n] == nil {
			queues[n] = &Queue{Name: n}
		}
		return queues[n]
	}
	all := func(string, *int32) bool { return true }
	if err := s.findCompaction(store, queue); err != nil {
		s.Unread = append(s.Unread, Unread{compactlog.Root, "compacted topics are not read: " + err.Error(), true, all})
	}
	err := s.findTiered(store, tieredDir, queue)
	if missing, ok := errors.AsType[*tiered.NotFoundError](err); ok {
		s.Unread = append(s.Unread, Unread{tiered.MetadataFile, err.Error(), true, missing.Holds})
	} else if err != nil {
		s.Unread = append(s.Unread, Unread{tiered.MetadataFile, "tiered storage is not read: " + err.Error(), true, all})
	}
	s.Queues = slices.SortedFunc(maps.Values(queues), func(a, b *Queue) int { return a.Compare(b.Name) })
	return s
}

func (s *Set) findCompaction(store mappedfile.FS, queue func(Name) *Queue) error {
	d, err := compactlog.Open(store, compactlog.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	if s.Compacted, err = compacted.Topics(store); err != nil && len(d.Queues()) > 0 {
		return err
	}
	for _, n := range d.Queues() {
		if s.IsCompacted(n.Topic) {
			queue(n).compaction = d
		} else {
			s.addLeftover(n, path.Join(compactlog.LogRoot, n.String()), "config/topics.json does not list "+n.Topic+" as compacted")
		}
	}
	return nil
}

func (s *Set) findTiered(store mappedfile.FS, dir string, queue func(Name) *Queue) (err error) {
	if s.tiered, err = tiered.Open(store, tiered.Options{Dir: dir}); s.tiered == nil {
		return err
	}
	for _, n := range s.tiered.Queues() {
		queue(n).tiered = s.tiered
	}
	for _, n := range s.tiered.Leftover() {
		s.addLeftover(n, s.tiered.Show(path.Join(s.tiered.Root(), n.String())), tiered.MetadataFile+" does not list the queue")
	}
	return nil
}

func (s *Set) addLeftover(n Name, folder, why string) {
	s.Unread = append(s.Unread, Unread{
		File: folder, Text: "these files are left over: " + why,
		Holds: func(topic string, queue *int32) bool { return isChosen(n, topic, queue) },
	})
}

func isChosen(n Name, topic string, queue *int32) bool {
	ofTopic := topic == "" || topic == n.Topic
	ofQueue := queue == nil || *queue == n.QueueID
	return ofTopic && ofQueue
}

// Close releases the files.
func (s *Set) Close() {
	for _, q := range s.Queues {
		q.Close()
	}
	_ = s.tiered.Close() // only read
}

// IsCompacted reports whether a topic is compacted.
func (s *Set) IsCompacted(topic string) bool {
	_, found := slices.BinarySearch(s.Compacted, topic)
	return found
}

// Queue returns a queue that has an archive, or nil.
func (s *Set) Queue(topic string, id int32) *Queue {
	if i, ok := slices.BinarySearchFunc(s.Queues, Name{Topic: topic, QueueID: id}, (*Queue).Compare); ok {
		return s.Queues[i]
	}
	return nil
}

// Describe names the archives of a topic and queue, with their topics, or returns "". "" means any topic, and nil any queue.
func (s *Set) Describe(topic string, queue *int32) string {
	const most = 20
	var texts []string
	for _, kind := range []string{Compaction, Tiered} {
		var topics []string
		for _, q := range s.Queues {
			hasArchive := kind == Tiered && q.tiered != nil || kind == Compaction && q.compaction != nil
			if hasArchive && isChosen(q.Name, topic, queue) {
				topics = append(topics, q.Topic)
			}
		}
		if topics = slices.Compact(topics); len(topics) > most {
			topics = append(topics[:most], fmt.Sprintf("and %d more", len(topics)-most))
		}
		if len(topics) > 0 {
			texts = append(texts, fmt.Sprintf("%s (%s)", Title(kind), strings.Join(topics, ", ")))
		}
	}
	return strings.Join(texts, " and ")
}

// IndexUse returns the number and the bytes of the index files of tiered storage.
func (s *Set) IndexUse() (files int, bytes int64, _ error) {
	if s.tiered == nil {
		return 0, 0, nil
	}
	indexes, _, err := s.tiered.Indexes()
	for _, f := range indexes {
		bytes += f.Size
	}
	return len(indexes), bytes, err
}
