package pending

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Tables holds the settings that tell whose a retry topic is. It leaves Delays empty.
type Tables struct{ storefs.Settings }

// LoadTables reads the tables of a store. It reports one that cannot be read, and leaves it empty.
func LoadTables(d *read.Dir, report func(finding.Finding)) *Tables {
	t := &Tables{}
	loadTable(d, &t.Offsets, report)
	loadTable(d, &t.Topics, report)
	loadTable(d, &t.Groups, report)
	return t
}

func loadTable(d *read.Dir, t config.Table, report func(finding.Finding)) {
	notice, err := config.Load(mappedfile.IOFS(d.FS), t)
	if notice != nil {
		report(finding.Finding{Kind: finding.BackupInUse, Severity: finding.Warning, File: notice.File, Text: notice.Text})
	}
	if err != nil {
		report(unreadable(t.File(), "finished messages may be listed", err))
	}
}

func unreadable(file, effect string, err error) finding.Finding {
	return finding.Finding{Kind: finding.Unreadable, Severity: finding.Error, File: file, Text: effect + ": " + err.Error()}
}

// Origin returns an item with the real topic and queue of a record. A retry or a dead letter also gets its kind, group and attempts.
func (t *Tables) Origin(r *read.LogRecord) Item {
	topic, queue, _ := read.Destination(&r.Record)
	it := Item{Topic: string(topic), QueueID: queue}
	first := property(r, message.PropertyRetryTopic)
	if group, ok := strings.CutPrefix(it.Topic, names.DeadLetterPrefix); ok {
		it.Kind, it.Group = Dead, group
	} else if name, ok := strings.CutPrefix(it.Topic, names.RetryPrefix); ok {
		it.Kind, it.Group = Retry, t.Owners().Owner(it.Topic, &r.Record)
		if it.Group != name {
			first = it.Topic
		}
	} else {
		return it
	}
	it.Attempts = int(max(0, r.ReconsumeTimes))
	if _, id, ok := strings.Cut(property(r, reserved.Owner), " "); ok {
		it.QueueID = queueID(id)
	}
	// A dead letter of POP can name the retry topic as its first one.
	it.Topic = cmp.Or(poppedTopic(first, it.Group), first, it.Topic)
	return it
}

// queueID returns 0 for an invalid text.
func queueID(text string) int32 {
	if id, err := strconv.ParseUint(text, 10, 31); err == nil {
		return int32(id)
	}
	return 0
}

// poppedTopic returns the TOPIC in %RETRY%GROUP_TOPIC or %RETRY%GROUP+TOPIC, or "".
func poppedTopic(retryTopic, group string) string {
	if topic, ok := names.CutPopRetry(retryTopic, group); ok && group != "" {
		return topic
	}
	return ""
}

// Lacks reports whether a broker has written the table of topics, and a topic is not in it.
func (t *Tables) Lacks(topic string) bool {
	_, complete := t.Topics.Table.Get(names.SelfTestTopic)
	_, listed := t.Topics.Table.Get(topic)
	return complete && !listed
}

// Reads reports whether a group has an offset in a topic.
func (t *Tables) Reads(group, topic string) bool { return t.Owners().Reads(group, topic) }
