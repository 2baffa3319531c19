package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// QueueFiles lists the segments of one queue.
type QueueFiles struct {
	Topic    string
	QueueID  int32
	Dir      string // path inside the store directory
	Segments []Segment
}

// name returns "topic/id".
func (q QueueFiles) name() string { return q.Topic + "/" + strconv.FormatInt(int64(q.QueueID), 10) }

// QueueFilter selects queues. The zero value selects all.
type QueueFilter struct {
	Topic string // "": any
	Queue *int32 // nil: any
}

func (f QueueFilter) match(topic string, id int32) bool {
	return (f.Topic == "" || f.Topic == topic) && (f.Queue == nil || *f.Queue == id)
}

// sizeSample is how many segments of other topics queueTree lists to infer the segment size.
const sizeSample = 16

// queueTree lists the selected queues under root by topic and queue id, and returns their segment size. It reports
// foreign names and problems with their segments. On error it still returns the queues that it could list.
func (d *Dir) queueTree(root string, q QueueFilter, report func(Finding)) ([]QueueFiles, int64, error) {
	topics, err := d.list(root)
	if err != nil {
		return nil, 0, err
	}
	if isRocksDB(topics) {
		topics = d.withoutDatabase(root, topics, report)
	}
	var queues []QueueFiles
	var all []Segment
	var failed []error
	for _, topic := range topics {
		dir := path.Join(root, topic.name)
		if !fs.ValidPath(topic.name) {
			report(foreign(dir, "not a valid topic name: a damaged record created this folder; it holds no other message and can be moved away"))
			continue
		}
		if !topic.info.IsDir() {
			report(foreign(dir, "the folder of a topic is expected here"))
			continue
		}
		if q.Topic != "" && q.Topic != topic.name && len(all) >= sizeSample {
			continue
		}
		silent := func(f Finding) {
			if q.Topic == "" || q.Topic == topic.name {
				report(f)
			}
		}
		found, err := d.topicQueues(dir, topic.name, silent)
		if err != nil {
			failed = append(failed, splitErrors(err)...)
		}
		for _, files := range found {
			all = append(all, files.Segments...)
			if q.match(files.Topic, files.QueueID) {
				queues = append(queues, files)
			}
		}
	}
	if root == queueDir && d.queuesInRocksDB() { // the segments of the view have no common size
		return queues, 0, errors.Join(failed...)
	}
	size := inferSize(all)
	for _, files := range queues {
		checkRun(files.Segments, size, d.zeroFile, report)
	}
	return queues, size, errors.Join(failed...)
}

// queueSegments lists the segments of one queue under root, without listing any other folder.
func (d *Dir) queueSegments(root, topic string, id int32) ([]Segment, error) {
	if !fs.ValidPath(topic) || topic == "." || strings.ContainsAny(topic, "/\x00") || id < 0 {
		return nil, nil
	}
	segs, err := d.listSegments(path.Join(root, topic, strconv.Itoa(int(id))), func(Finding) {})
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG) {
		return nil, nil
	}
	return segs, err
}

// splitErrors undoes errors.Join. It keeps a multi-error that has its own text in one piece.
func splitErrors(err error) []error {
	j, ok := err.(interface{ Unwrap() []error })
	if !ok || err.Error() != errors.Join(j.Unwrap()...).Error() {
		return []error{err}
	}
	return j.Unwrap()
}

// topicQueues lists a topic's queues by id. On error it still returns the queues that it could list.
func (d *Dir) topicQueues(dir, topic string, report func(Finding)) ([]QueueFiles, error) {
	ids, err := d.list(dir)
	if err != nil {
		return nil, err
	}
	var queues []QueueFiles
	var failed []error
	for _, e := range ids {
		name := path.Join(dir, e.name)
		id, ok := queueID(e.name)
		_, segment := mappedfile.ParseSegmentName(e.name)
		switch {
		case segment && e.info.Mode().IsRegular():
			report(foreign(name, fmt.Sprintf("a queue file instead of a queue's folder; RocketMQ 3.1 creates it from a torn record, as queue %s of the empty topic", topic)))
			continue
		case !ok || !e.info.IsDir():
			report(foreign(name, "a folder named by a queue id is expected here"))
			continue
		}
		segs, err := d.segmentsIn(name, report)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		queues = append(queues, QueueFiles{topic, id, name, segs})
	}
	slices.SortFunc(queues, func(a, b QueueFiles) int { return cmp.Compare(a.QueueID, b.QueueID) })
	return queues, errors.Join(failed...)
}

// queueID parses the name of a queue's folder, a decimal number as Java prints it.
func queueID(name string) (int32, bool) {
	id, err := strconv.ParseInt(name, 10, 32)
	return int32(id), err == nil && id >= 0 && strconv.FormatInt(id, 10) == name
}

// zeroFile reports whether a file is all zeros.
func (d *Dir) zeroFile(seg Segment) bool {
	f, err := d.open(seg.File)
	if err != nil {
		return false
	}
	defer f.close()
	at, err := nextByte(f, 0, seg.Length)
	return err == nil && at >= seg.Length
}

// QueueFiles lists the files of the consume queues, by topic and queue id.
func (d *Dir) QueueFiles(q QueueFilter) ([]QueueFiles, error) {
	queues, _, err := d.queueTree(queueDir, q, func(Finding) {})
	return queues, err
}

// Files returns the paths of the store's regular files. Most limits their number.
func (d *Dir) Files(ctx context.Context, most int) ([]string, error) {
	var names []string
	err := fs.WalkDir(d.fsys, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case len(names) == most:
			return fs.SkipAll
		case err == nil && e.Type().IsRegular():
			names = append(names, name)
		}
		return nil // skip folders that cannot be listed
	})
	return names, err
}
