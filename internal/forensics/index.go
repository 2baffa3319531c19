package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
)

// IndexFiles yields the index files in name order, which is time order. It reports damage, and still yields a
// damaged file if its header is readable. It infers the number of slots from the file's chains.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) IndexFiles(ctx context.Context, report func(finding.Finding)) iter.Seq2[*indexfile.File, error] {
	return indexfile.All(ctx, d.opened.Tree, report)
}
