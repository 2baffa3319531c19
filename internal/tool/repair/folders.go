package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// checkTopics refuses a store with a topic that has no folder of its own here. A repair would miss that topic's queues.
func (r *Repair) checkTopics(ctx context.Context) error {
	if folders.Open(r.fsys, recovery.QueueDir).TakesAnyName() {
		return nil
	}
	for f, err := range check.Run(ctx, r.dir, check.Options{}) { // the repair itself reports what it cannot read
		if err == nil && f.Kind == finding.NoFolder && f.Severity == finding.Error {
			return fmt.Errorf("%s; nothing was changed: %s", f.Text, folders.Move)
		}
	}
	return ctx.Err()
}

// checkFolders refuses rebuilt queues that would not get a folder of their own in the store.
func (r *Repair) checkFolders(made mappedfile.FS) error {
	registry := folders.Open(r.fsys, recovery.QueueDir)
	topics, _ := made.ReadDir(recovery.QueueDir) // listing the files reports an error
	for _, topic := range topics {
		err := registry.Claim(topic.Name())
		if _, refused := errors.AsType[*folders.Error](err); refused {
			return fmt.Errorf("%w; nothing was changed: %s", err, folders.Move)
		} else if err != nil {
			return err
		}
	}
	return nil
}
