package removals

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// Share returns the table for a copy of the log that starts at a physical offset. The own log must reach that far.
func (k *Service) Share(ctx context.Context, logStart int64) ([]byte, error) {
	if err := k.store.WaitReadable(ctx); err != nil {
		return nil, err
	}
	if err := k.Restore(); err != nil {
		return nil, err
	}
	table, sound := k.snapshot()
	if !sound {
		return nil, errors.New("a record of the catalog is damaged")
	}
	table.Prune(logStart, k.isBack)
	return table.AppendTo(nil), nil
}

// Adopt replaces the files with a result of Share, and reads the log again. No checkpoint or deletion may run meanwhile.
func (k *Service) Adopt(shared []byte) error {
	table, err := catalog.DecodeTable(shared)
	if err != nil {
		return err
	}
	if unused := table.Last.At < 0 && table.ValueBytes() == 0; unused {
		return nil
	}
	start, _ := k.store.Reader().Bounds()
	table.Rewind(start)
	k.saving.Lock()
	k.base, k.unsaved = table, true
	err = safefile.Remove(k.opts.FS, catalog.CacheFile)
	if err == nil {
		err = k.saveBase()
	}
	k.saving.Unlock()
	if err == nil {
		_, err = k.reload()
	}
	return err
}
