package convert

import (
	"context"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// reportUnknown lists a file or folder that may hold state of which we know nothing. fate says what becomes of it.
func (c *conversion) reportUnknown(name, fate string) {
	empty := true
	err := fs.WalkDir(c.source.FS, name, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			info, err := e.Info()
			empty = empty && err == nil && info.Size() == 0
		}
		return err
	})
	if empty && err == nil {
		c.notef("%s is %s: it is unknown, and empty", name, fate)
	} else {
		c.lostf("%s is %s: its content is unknown; if the broker does not need it, move it out of the source and convert again", name, fate)
	}
}

func (c *conversion) reportForeign(f finding.Finding) {
	if f.Kind == finding.ForeignFile && !layout.Of(f.File).Is(layout.Transient) {
		c.reportUnknown(f.File, "left out")
	}
}

// reportUnread looks for unknown data in the places that no other step reads in full.
func (c *conversion) reportUnread(ctx context.Context) error {
	c.reportOthers(layout.Index, func(name string) bool {
		_, ok := index.ParseFileName(name)
		return ok
	})
	c.reportOthers(layout.TimerLog, func(name string) bool {
		_, ok := mappedfile.ParseSegmentName(name)
		return ok
	})
	for db := range layout.Databases() {
		if db.Name != layout.Queues { // surveyQueues has listed that folder
			c.reportOthers(db.Name, rocksdb.Owns)
		}
		c.reportFamilies(db)
	}
	return ctx.Err()
}

// reportOthers lists the entries of a folder that do not belong there.
func (c *conversion) reportOthers(dir string, belongs func(name string) bool) {
	entries, _ := volume.ReadDir(c.source.FS, dir) // most stores lack most folders
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); !belongs(e.Name()) && !layout.Of(name).Is(layout.Transient) {
			c.reportUnknown(name, "left out")
		}
	}
}

// uses reports whether a folder has a database that replaces plain files.
func (c *conversion) uses(dir string) bool {
	return slices.ContainsFunc(c.layout.Databases, func(db read.Recognised) bool { return db.Path == dir })
}

// reportFamilies lists a database that cannot be opened, and its unknown column families.
func (c *conversion) reportFamilies(place layout.Database) {
	entries, _ := fs.ReadDir(c.source.FS, place.Name)
	if !c.uses(place.Name) && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() && rocksdb.Marks(e.Name()) }) {
		return
	}
	db, err := rocksdb.Open(mappedfile.IOFS(c.source.FS), place.Name)
	if err != nil {
		c.lostf("the %s in %s cannot be read: %v", place.What, place.Name, err)
		return
	}
	if place.Name == layout.SettingsDatabase {
		for p, err := range db.Scan(rocksdb.DefaultFamily, []byte{1, 0, 5}, nil) { // its tables have the numbers 1 to 4
			if err != nil {
				c.lostf("the %s in %s cannot be read: %v", place.What, place.Name, err)
				break
			}
			c.lostf("%s: the keys from %.40q on are left out: their content is unknown, and may need a newer release", place.Name, p.Key)
			break
		}
	}
	for _, family := range db.Families() {
		if !slices.Contains(place.Families, family) && !db.IsEmpty(family) {
			c.lostf("%s: the column family %q is left out: its content is unknown, and may need a newer release", place.Name, family)
		}
	}
}
