package inspect

import (
	"bytes"
	"errors"
	"io"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// settings holds the tables that a broker keeps under config. A missing or damaged table is empty.
type settings struct {
	topics  config.Topics
	groups  config.SubscriptionGroups
	offsets config.ConsumerOffsets
	delays  config.DelayOffsets
}

// settingsTable is one of the tables in settings.
type settingsTable interface {
	config.Table
	LacksTable() bool
}

func (s *settings) tables() []settingsTable {
	return []settingsTable{&s.topics, &s.groups, &s.offsets, &s.delays}
}

// loadTable reads one table. It reports damage and the use of a backup as findings, and returns read errors.
func (d *Dir) loadTable(t config.Table, report func(Finding)) error {
	notice, err := config.Load[mappedfile.File](d.mapped(), t)
	if notice != nil {
		report(Finding{Kind: BackupInUse, Severity: Warning, File: notice.File, Text: notice.Text})
	}
	var failed []error
	for _, err := range splitErrors(err) {
		if damage, ok := errors.AsType[*config.DamageError](err); ok {
			report(Finding{Kind: BadFile, Severity: Error, File: damage.File, Offset: damage.Offset, Text: damage.Err.Error()})
		} else {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// needsTopicEntry reports whether consumers can read a topic only if topics.json lists it. A broker creates system and
// retry topics itself, and light queues have no entry.
func needsTopicEntry(topic string) bool {
	return !systopic.Is(topic) && !strings.HasPrefix(topic, systopic.RetryPrefix) && !strings.HasPrefix(topic, systopic.LightQueuePrefix)
}

// maxConfig limits how many bytes of a config file are searched.
const maxConfig = 64 << 20

// readPrefix returns at most the first n bytes of a file.
func (d *Dir) readPrefix(name string, n int64) ([]byte, error) {
	f, err := d.open(name)
	if err != nil {
		return nil, err
	}
	defer f.close()
	return io.ReadAll(io.NewSectionReader(f, 0, min(f.size, n)))
}

// keyOffsets returns where each key of a JSON text first occurs. Keys may be quoted either way or bare. The result
// only points people to a place, so a colon inside a string may add a false key.
func keyOffsets(text []byte) map[string]int64 {
	offsets := make(map[string]int64)
	pos := 0
	for part := range bytes.SplitSeq(text, []byte(":")) {
		key := bytes.TrimRight(part, " \t\r\n")
		start := bytes.LastIndexAny(key, "{, \t\r\n") + 1
		if last := len(key) - 1; last > 0 && (key[last] == '"' || key[last] == '\'') {
			start = max(bytes.LastIndexByte(key[:last], key[last]), 0)
		}
		key = bytes.Trim(key[start:], `"'`)
		if _, seen := offsets[string(key)]; !seen {
			offsets[string(key)] = int64(pos + start)
		}
		pos += len(part) + 1
	}
	return offsets
}
