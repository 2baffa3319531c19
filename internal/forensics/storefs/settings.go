package storefs

import (
	"errors"
	"io"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/consumption"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Settings holds the tables that a broker keeps under config. A missing or damaged table is empty.
type Settings struct {
	Topics  config.Topics
	Groups  config.SubscriptionGroups
	Offsets config.ConsumerOffsets
	Delays  config.DelayOffsets
}

// Table is one of the tables in [Settings].
type Table interface {
	config.Table
	LacksTable() bool
}

// Tables returns pointers to the four tables, for [Tree.LoadTable].
func (s *Settings) Tables() []Table {
	return []Table{&s.Topics, &s.Groups, &s.Offsets, &s.Delays}
}

// Owners returns the tables that tell whose a retry topic is.
func (s *Settings) Owners() consumption.Tables {
	return consumption.Tables{Offsets: &s.Offsets, Topics: &s.Topics, Groups: &s.Groups}
}

// LoadTable reads one table. It reports damage and the use of a backup as findings, and returns read errors.
func (t Tree) LoadTable(table config.Table, report func(finding.Finding)) error {
	notice, err := config.Load(t.Mapped(), table)
	if notice != nil {
		report(finding.Finding{Kind: finding.BackupInUse, Severity: finding.Warning, File: notice.File, Text: notice.Text})
	}
	var failed []error
	for _, err := range finding.SplitErrors(err) {
		if damage, ok := errors.AsType[*config.DamageError](err); ok {
			report(finding.Finding{Kind: finding.BadFile, Severity: finding.Error, File: damage.File, Offset: damage.Offset, Text: damage.Err.Error()})
		} else {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// MaxConfig limits how many bytes of a config file are searched.
const MaxConfig = 64 << 20

// Ends returns the saved ends of the queues. It ignores damage, which a check reports.
func (t Tree) Ends() *ends.Table {
	table, _ := ends.Load(t.Mapped())
	return table
}

// ReadConfig returns the content of a config file of at most MaxConfig bytes.
func (t Tree) ReadConfig(name string) ([]byte, error) {
	f, err := t.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return safefile.ReadAll(name, io.NewSectionReader(f, 0, f.Size), f.Size, MaxConfig)
}

// Marker returns the store's marker, or an empty one if it cannot be read.
func (t Tree) Marker() *ownfile.Marker {
	marker, err := derive.LoadMarker(t.Mapped())
	if err != nil {
		return &ownfile.Marker{}
	}
	return marker
}

// Checkpoint returns the store's checkpoint. One that cannot be read is zero, and so claims nothing.
func (t Tree) Checkpoint() recovery.Checkpoint {
	checkpoint, _, _ := recovery.ReadCheckpoint(t.Mapped())
	return checkpoint
}
