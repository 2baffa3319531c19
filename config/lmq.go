package config

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The two files that can hold [ConsumerOffsets]. A RocketMQ broker keeps the offsets of all groups in one of them.
const (
	ConsumerOffsetsFile = layout.ConsumerOffsets
	LMQOffsetsFile      = layout.LMQOffsets // with enableLmq=true
)

// lmqTable is the member of LMQOffsetsFile for groups named %LMQ%…. It maps "topic@group" to a single offset.
const lmqTable = "lmqOffsetTable"

// Ignored returns the name of the offsets file that [Load] did not choose, or "" unless the store has both.
func (c *ConsumerOffsets) Ignored() string { return c.ignored }

// loadConsumerOffsets chooses one of the two files, as described at ConsumerOffsets.Prefer, and loads it.
func loadConsumerOffsets[F mappedfile.File](fsys FS[F], c *ConsumerOffsets) (*Notice, error) {
	hasLMQ := existsOrBackup(fsys, LMQOffsetsFile)
	hasBoth := hasLMQ && existsOrBackup(fsys, ConsumerOffsetsFile)
	plainWins := hasBoth && c.Prefer == ConsumerOffsetsFile
	c.lmq = hasLMQ && !plainWins
	notice, err := loadWithBackup(fsys, c)
	if err != nil {
		return nil, err
	}
	if c.Prefer == LMQOffsetsFile {
		c.lmq = true
	} else if hasBoth && c.Table.Len() == 0 {
		other := ConsumerOffsets{Line: c.Line, Prefer: c.Prefer, lmq: !c.lmq}
		otherNotice, err := loadWithBackup(fsys, &other)
		if err != nil {
			return nil, err
		}
		if other.Table.Len() > 0 {
			*c, notice = other, otherNotice
		}
	}
	if hasBoth {
		c.ignored = offsetsFile(!c.lmq)
	}
	return notice, nil
}

func offsetsFile(lmq bool) string {
	if lmq {
		return LMQOffsetsFile
	}
	return ConsumerOffsetsFile
}

// existsOrBackup reports whether a file or its .bak exists. A file that cannot be opened counts, so that loading reports the error.
func existsOrBackup[F mappedfile.File](fsys FS[F], name string) bool {
	for _, name := range []string{name, backup(name)} {
		if there, err := safefile.Exists[F](fsys, name); there || err != nil {
			return true
		}
	}
	return false
}

// decodeLMQ adds the entries of lmqTable as offsets of queue 0, the only id that a light queue has.
func (c *ConsumerOffsets) decodeLMQ() error {
	table := c.read.field(lmqTable)
	if !c.lmq || table.absent() {
		return nil
	}
	err := table.eachMember(func(key string, v *value) error {
		at, err := v.integer(64)
		topic, group := SplitKey(key)
		c.Set(topic, group, 0, at)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", lmqTable, err)
	}
	*table = value{kind: object} // encode rebuilds it
	return nil
}

// lmqOffset returns the single offset of an entry that belongs in lmqTable.
func lmqOffset(key string, offsets *Offsets) (int64, bool) {
	if _, group := SplitKey(key); !strings.HasPrefix(group, names.LightQueuePrefix) || offsets.Len() != 1 {
		return 0, false
	}
	return offsets.Get(0)
}
