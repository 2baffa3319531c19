package explain

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
)

// remarkOnRemoval adds a note if a record is removed.
func (x *explainer) remarkOnRemoval(r *commitlog.Record) {
	removals, err := removal.ReadCatalog(context.Background(), x.dir, finding.Ignore)
	if text := removals.DescribeRemoval(r); text != "" {
		x.Notes = append(x.Notes, text)
	} else if err != nil {
		x.Notes = append(x.Notes, "the record may be removed; the catalog is unreadable: "+err.Error())
	}
}

func (x *explainer) catalogFile() error {
	x.What = layout.Of(x.File).What
	x.read(0, x.f.Size)
	x.number("version", 1, nil)
	x.add("entries", x.f.Size-x.at-crc32.Size, "")
	x.number("checksum", crc32.Size, hexText)
	t, err := catalog.Read(x.dir.Mapped(), x.File)
	if f, damaged := finding.OfCorruption(err, finding.BadCatalogFile); damaged {
		x.Notes = append(x.Notes, f.Text)
		return nil
	}
	if err == nil {
		x.Notes = append(x.Notes, fmt.Sprintf("%s and %s, as of the record at %d", finding.Count(int64(len(t.Removals())), "removal", "removals"),
			finding.Count(int64(len(slices.Collect(t.Values("")))), "value", "values"), t.Last.At))
	}
	return err
}
