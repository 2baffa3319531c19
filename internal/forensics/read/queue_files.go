package read

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// QueueFiles lists the segments of one queue.
type QueueFiles struct {
	Topic    string
	QueueID  int32
	Dir      string // path inside the store directory
	Segments []derive.Segment
}

// QueueName returns "topic/id".
func QueueName(q QueueFiles) string { return names.Queue{Topic: q.Topic, ID: q.QueueID}.String() }

// QueueFilter selects queues. The zero value selects all.
type QueueFilter struct {
	Topic string // "": any
	Queue *int32 // nil: any
}

func (f QueueFilter) match(topic string, id int32) bool {
	topicMatches := f.Topic == "" || f.Topic == topic
	queueMatches := f.Queue == nil || *f.Queue == id
	return topicMatches && queueMatches
}

// sizeSample is how many segments of other topics QueueTree lists to infer the segment size.
const sizeSample = 16

// QueueTree lists the selected queues under root by topic and queue id, and returns their segment size. It reports
// foreign names and problems with their segments. On error it still returns the queues that it could list.
func (d *Dir) QueueTree(root string, q QueueFilter, report func(finding.Finding)) ([]QueueFiles, int64, error) {
	topics, err := d.List(root)
	if err != nil {
		return nil, 0, err
	}
	if root == derive.QueueDir && (IsRocksDB(topics) || d.queueDatabase() != root) {
		topics = d.withoutDatabase(topics, report)
	}
	var queues []QueueFiles
	var all []derive.Segment
	var failed []error
	for _, topic := range topics {
		dir := path.Join(root, topic.Name)
		if !fs.ValidPath(topic.Name) {
			report(finding.Foreign(dir, "not a valid topic name: a damaged record created this folder; it holds no other message and can be moved away"))
			continue
		}
		if !topic.Info.IsDir() {
			report(finding.Foreign(dir, "the folder of a topic is expected here"))
			continue
		}
		if q.Topic != "" && q.Topic != topic.Name && len(all) >= sizeSample {
			continue
		}
		silent := func(f finding.Finding) {
			if q.Topic == "" || q.Topic == topic.Name {
				report(f)
			}
		}
		if err := folders.Forbidden(d.Mapped(), topic.Name); err != nil {
			silent(finding.Finding{Kind: finding.NoFolder, Severity: finding.Error, File: dir, Text: err.Error()})
			continue
		}
		found, err := d.topicQueues(dir, topic.Name, silent)
		if err != nil {
			failed = append(failed, finding.SplitErrors(err)...)
		}
		for _, files := range found {
			if !d.lightInDatabase(files) {
				all = append(all, files.Segments...)
			}
			if q.match(files.Topic, files.QueueID) {
				queues = append(queues, files)
			}
		}
	}
	if root == derive.QueueDir && d.queuesInRocksDB() { // the segments of the view have no common size
		return queues, 0, errors.Join(failed...)
	}
	size := derive.CommonSize(all).Bytes
	for _, files := range queues {
		if !d.lightInDatabase(files) {
			storefs.CheckRun(files.Segments, size, d.ZeroFile, report)
		}
	}
	return queues, size, errors.Join(failed...)
}

// QueueSegments lists the segments of one queue under root. Where letter case counts, it lists no other folder.
func (d *Dir) QueueSegments(root, topic string, id int32) ([]derive.Segment, error) {
	if !fs.ValidPath(topic) || topic == "." || strings.ContainsAny(topic, "/\x00") || id < 0 {
		return nil, nil
	}
	segs, err := d.ListSegments(path.Join(root, topic, strconv.Itoa(int(id))), finding.Ignore)
	noSuchFolder := errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG)
	if noSuchFolder || err != nil && folders.Forbidden(d.Mapped(), topic) != nil {
		return nil, nil
	}
	if len(segs) > 0 && folders.Misspelt(d.FS, root, topic) {
		return nil, nil
	}
	return segs, err
}

// topicQueues lists a topic's queues by id. On error it still returns the queues that it could list.
func (d *Dir) topicQueues(dir, topic string, report func(finding.Finding)) ([]QueueFiles, error) {
	ids, err := d.List(dir)
	if err != nil {
		return nil, err
	}
	var queues []QueueFiles
	var failed []error
	for _, e := range ids {
		name := path.Join(dir, e.Name)
		id, ok := queueID(e.Name)
		_, segment := mappedfile.ParseSegmentName(e.Name)
		switch {
		case segment && e.Info.Mode().IsRegular():
			report(finding.Foreign(name, fmt.Sprintf("a queue file instead of a queue's folder; RocketMQ 3.1 creates it from a torn record, as queue %s of the empty topic", topic)))
			continue
		case !ok || !e.Info.IsDir():
			report(finding.Foreign(name, "a folder named by a queue id is expected here"))
			continue
		}
		segs, err := d.ListSegments(name, report)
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

// QueueFiles lists the files of the consume queues, by topic and queue id.
func (d *Dir) QueueFiles(q QueueFilter) ([]QueueFiles, error) {
	queues, _, err := d.QueueTree(derive.QueueDir, q, finding.Ignore)
	return queues, err
}

// QueueIDs lists the consume queues of a topic. On error it still returns those that it could list.
func (d *Dir) QueueIDs(topic string) (ids []int32, _ error) {
	queues, err := d.QueueFiles(QueueFilter{Topic: topic})
	for _, q := range queues {
		ids = append(ids, q.QueueID)
	}
	return ids, err
}
