package snapshot

import (
	"context"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// scope says how much of a store a copy takes.
type scope int

const (
	everything scope = iota
	wholeState
	stateWithoutArchives
)

// CopyState copies only what the log cannot give, and returns the start of the log that these files need. The caller reads the
// end of the log afterwards. Unless archives is set, it leaves out the files of [InArchives].
func CopyState(ctx context.Context, from Source, to Target, o Options, archives bool) (logStart int64, _ error) {
	o.Clean = false // a broker may start at any time
	s := &copier{Options: o, from: from, to: to, above: []fs.FileInfo{o.Root}, scope: wholeState}
	if !archives {
		s.scope, s.WithoutRounds = stateWithoutArchives, nil
	}
	err := s.run(ctx, s.findTiered, s.copyConfig, s.copyDerived, s.copyLog, s.copyTiered)
	return s.logStart, err
}

// InArchives reports whether a file of a state belongs to the compaction logs or to tiered storage, whose folder has any name.
func InArchives(name string) bool {
	f := layout.Of(name)
	mayBeTiered := !f.Known() && !strings.HasPrefix(name, layout.Config+"/")
	return f.Is(layout.Archive) || f.Is(layout.Rounds) || mayBeTiered
}

// outOfScope reports whether a copy of the state leaves a file out.
func (s *copier) outOfScope(name string) bool {
	switch {
	case s.scope == everything:
		return false
	case !layout.InState(name), s.scope == stateWithoutArchives && InArchives(name):
		return true
	case layout.Of(name).Known() || !InArchives(name):
		return false
	case !strings.HasPrefix(s.tiered.root+"/", name+"/"):
		s.leaveOut(name, "not a file of a store")
	}
	return true
}

// copyDatabaseFile copies a file of RocksDB. A state lacks the text log, which grows in an idle broker.
func (s *copier) copyDatabaseFile(name string, f *File) error {
	switch {
	case s.scope != everything && strings.HasPrefix(path.Base(name), "LOG"):
		return nil
	case s.scope != everything && path.Ext(name) == ".sst":
		return s.copyOrReuse(name, f, s.version(name, true))
	}
	return s.copyWhole(name, f)
}

// tieredVersion is the version of a tiered file. States follow one running store, in which these files only grow.
func (s *copier) tieredVersion(name string, size int64) string {
	if _, keeps := s.to.(Keeper); keeps && s.scope != everything {
		return strconv.FormatInt(size, 10)
	}
	return s.version(name, s.Clean && s.tiered.dir.Inside())
}

// View is a store as one round of a continuous backup reads it.
type View struct {
	Source
	Options Options
	// Expired returns the next offsets of the queues that have no message at or after a physical offset.
	Expired func(ctx context.Context, logStart int64) (*ends.Table, error)
}
