package inspect

import (
	"context"
	"path"

	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/recovery"
)

// Recognised names a known kind of data in a store.
type Recognised struct {
	What string `json:"what"`
	Path string `json:"path"` // inside the store directory
}

// rootNames maps the known top-level names to a description, or to "" if this package reads them.
func rootNames() map[string]string {
	return map[string]string{
		commitLogDir: "", queueDir: "", extDir: "", batchQueueDir: "", indexDir: "", transactionDir: "", configDir: "",
		recovery.CheckpointFile: "", recovery.AbortFile: "", "abort.bak": "", recovery.LockFile: "",
		derive.LostAndFound: "", derive.OwnLostAndFound: "",
		popStateDir: "", messageStateDir: "", raftDir: "",
		"timerwheel":              "timer wheel",
		"timerlog":                "timer log",
		"compaction":              "compacted topics",
		"tiered_index_file":       "index of tiered storage",
		"epochFileCheckpoint":     "epochs of controller mode",
		"brokerIdentity":          "identity of controller mode",
		"epochFileCheckpoint.bak": "epochs of controller mode",
	}
}

// configNames maps the known names under config that Identify does not summarize to a description.
func configNames() map[string]string {
	return map[string]string{
		"timercheck":               "checkpoint of the timer wheel",
		"timermetrics":             "counters of the timer wheel",
		"tieredStoreMetadata.json": "metadata of tiered storage",

		path.Base(timerindex.CacheFile): "cache of the waiting timers",
		path.Base(catalog.BaseFile):     "values and deleted topics from expired segments",
		path.Base(catalog.CacheFile):    "cache of the trims, deleted topics and values",
	}
}

// root examines the top-level names, the abort file and the checkpoint.
func (s *survey) root(ctx context.Context) error {
	entries, err := s.dir.list(".")
	if err != nil {
		return err
	}
	known := rootNames()
	for _, e := range entries {
		if !s.dir.knownInRoot(e.name) {
			s.id.Other = append(s.id.Other, e.name)
		}
		if what := known[e.name]; what != "" {
			s.id.Recognised = append(s.id.Recognised, Recognised{what, e.name})
		}
	}
	if err := s.config(ctx); err != nil {
		return err
	}
	s.id.Clean = !s.dir.exists(recovery.AbortFile)
	return s.checkpoint(ctx)
}

func (s *survey) config(ctx context.Context) error {
	entries, err := s.dir.list(configDir)
	if err != nil {
		return s.handleError(ctx, configDir, err)
	}
	known := configNames()
	for _, e := range entries {
		if what := known[e.name]; what != "" {
			s.id.Recognised = append(s.id.Recognised, Recognised{what, path.Join(configDir, e.name)})
		}
	}
	layout, _ := s.dir.Layout() // reading the log reports the error
	s.id.Modes = layout.parts()
	if inside, err := s.dir.list(queueDir); err == nil && isRocksDB(inside) && !hasFolder(inside) {
		s.id.Recognised = append(s.id.Recognised, Recognised{"queues in RocksDB", queueDir})
	}
	return nil
}

func (s *survey) checkpoint(ctx context.Context) error {
	if !s.dir.exists(recovery.CheckpointFile) {
		return nil
	}
	c, damaged, err := recovery.ReadCheckpoint(s.dir.mapped())
	if err != nil {
		return s.handleError(ctx, recovery.CheckpointFile, err)
	}
	if find, ok := corruption(damaged, BadFile); ok {
		s.report(find)
		return nil
	}
	s.id.Checkpoint = &Checkpoint{c.Physic, c.Logics, c.Index, c.MasterFlushed, c.ConfirmOffset}
	return nil
}
