package repair

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// obstacles finds what would stop a repair halfway, or make it skip a step.
type obstacles struct {
	fsys  mappedfile.FS
	kinds map[string]fs.FileMode // of the entries of the listed folders, by path
	lists map[string]error       // the result of listing each folder
}

// checkObstacles returns an error if something is in the way of a file that the steps place. Otherwise it returns the folders
// that those files lack, sorted.
func checkObstacles(fsys mappedfile.FS, steps []Step) (newFolders []string, _ error) {
	o := obstacles{fsys, make(map[string]fs.FileMode), make(map[string]error)}
	moved := make(map[string]bool)
	for _, s := range steps {
		moved[s.File] = moved[s.File] || s.Op == Move
		if s.Op != Place {
			continue
		}
		if err := o.check(s.File, moved[s.File]); err != nil {
			return nil, err
		}
		for dir := path.Dir(s.File); dir != "." && !o.has(dir); dir = path.Dir(dir) {
			newFolders = append(newFolders, dir)
		}
	}
	slices.Sort(newFolders)
	return slices.Compact(newFolders), nil
}

func (o obstacles) has(name string) bool {
	_, there := o.kinds[name]
	return there
}

// check examines a path from the top. With moved, an earlier step takes the file itself away.
func (o obstacles) check(file string, moved bool) error {
	name, link := ".", ""
	for part := range strings.SplitSeq(file, "/") {
		if err := o.list(name); err != nil {
			return err
		}
		name = path.Join(name, part)
		kind, there := o.kinds[name]
		switch {
		case !there, name == file && moved:
			return nil
		case name == file && link != "":
			return errInTheWay(link, fs.ModeSymlink)
		case name == file:
			return errInTheWay(name, kind)
		case kind == fs.ModeSymlink && o.list(name) == nil:
			link = name
		case !kind.IsDir():
			return errInTheWay(name, kind)
		}
	}
	return nil
}

// list records the entries of a folder, once.
func (o obstacles) list(dir string) error {
	err, listed := o.lists[dir]
	if listed {
		return err
	}
	entries, err := o.fsys.ReadDir(dir)
	for _, e := range entries {
		o.kinds[path.Join(dir, e.Name())] = e.Type()
	}
	o.lists[dir] = err
	return err
}

func errInTheWay(name string, kind fs.FileMode) error {
	return fmt.Errorf("%s: %s is in the way of a new file; nothing was changed: move it out of the store and try again", name, mappedfile.KindOf(kind))
}
