package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// Check compares the whole directory with the commit log, in one pass over the log. It covers consume queues, batch
// queues, extensions, the index, the checkpoint, the files under config, and the 3.1 state table and redo log. It
// continues past damage. If the abort file exists, the normal traces of a killed or running broker have severity
// [Info].
//
// Compaction logs and tiered storage are read whole. For those, their messages in the commit log are read a second time.
//
// A broker may write to the store meanwhile: Check reads the log again before it reports a pointer past its end.
//
// An error means that something could not be read. The check continues unless ctx has ended.
//
// Memory does not grow with the log. Check needs about 1 KiB per queue, up to 64 MiB of read buffers, 4 bytes per
// slot of one index file (20 MiB by default), and one byte per state table record.
func (d *Dir) Check(ctx context.Context, o check.Options) iter.Seq2[finding.Finding, error] {
	return check.Run(ctx, d.configured(), o)
}
