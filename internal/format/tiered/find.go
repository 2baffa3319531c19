package tiered

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// NotFoundError means that a store has tiered storage, but its folder is unknown.
type NotFoundError struct {
	Reason string
	Queues []Name // those with uploaded messages, or nil if that is unknown too

	ends map[Name]int64 // queue offsets, from the metadata
}

func (e *NotFoundError) Error() string {
	const most = 20
	var topics []string
	for _, q := range e.Queues {
		topics = append(topics, q.Topic)
	}
	if topics = slices.Compact(topics); len(topics) > most {
		topics = append(topics[:most], fmt.Sprintf("and %d more", len(topics)-most))
	}
	return fmt.Sprintf("tiered storage is not found, so older messages of %s may be missing: %s; "+
		"name its folder (RocketMQ's tieredStoreFilePath) with --tiered or Options.TieredDir",
		cmp.Or(strings.Join(topics, ", "), "any topic"), e.Reason)
}

// Holds reports whether the storage may hold messages of a topic and queue. "" means any topic, and nil any queue.
func (e *NotFoundError) Holds(topic string, queue *int32) bool {
	if e.Queues == nil { // the queues are unknown
		return !names.IsSystem(topic)
	}
	return slices.ContainsFunc(e.Queues, func(n Name) bool {
		topicFits := topic == "" || topic == n.Topic
		queueFits := queue == nil || *queue == n.QueueID
		return topicFits && queueFits
	})
}

// HasSigns reports whether RocketMQ has run on a store with tiered storage switched on.
func HasSigns(store mappedfile.FS) bool { return HasMetadata(store) || exists(store, IndexDir) }

// HasMetadata reports whether a store has [MetadataFile] or its backup.
func HasMetadata(store mappedfile.FS) bool {
	return exists(store, MetadataFile) || exists(store, MetadataFile+".bak")
}

func exists(fsys mappedfile.FS, name string) bool {
	entries, _ := fsys.ReadDir(path.Dir(name))
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == path.Base(name) })
}

// subfolders lists folders and links, which may lead to folders.
func subfolders(fsys mappedfile.FS, dir string) (paths []string, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() || e.Type()&fs.ModeSymlink != 0 {
			paths = append(paths, path.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// searchDepth is how far below the top a cluster's folder may lie.
const searchDepth = 4

// brokersBelow returns the folders of all brokers. It passes over unreadable folders, which seldom are the wanted one.
func brokersBelow(fsys mappedfile.FS, dir string, depth int) (found []string) {
	folders, _ := subfolders(fsys, dir)
	if isCluster(path.Base(dir)) {
		return folders
	}
	if otherStore := depth > 0 && slices.Contains(folders, dir+"/commitlog"); otherStore || depth == searchDepth {
		return nil
	}
	for _, f := range folders {
		if name := path.Base(f); !layout.Of(name).Is(layout.Folder) && name != "__MACOSX" {
			found = append(found, brokersBelow(fsys, f, depth+1)...)
		}
	}
	return found
}

// candidates returns the folders that may be this store's. A named folder may also be that of a cluster or of a broker.
func (d *Dir) candidates() []string {
	found := brokersBelow(d.fsys, ".", 0)
	if len(found) > 0 || d.Inside() {
		return found
	}
	folders, _ := subfolders(d.fsys, ".")
	return slices.DeleteFunc(append(folders, "."), func(root string) bool {
		names, _ := queuesIn(d.fsys, root)
		return !slices.ContainsFunc(names, func(n Name) bool {
			_, err := d.fsys.ReadDir(path.Join(root, n.String(), string(Records)))
			return err == nil
		})
	})
}

// queuesIn lists the queue folders of a broker.
func queuesIn(fsys mappedfile.FS, root string) (names []Name, err error) {
	topics, err := subfolders(fsys, root)
	for _, topic := range topics {
		if path.Base(topic) == indexTopic || path.Base(topic) == "lost+found" {
			continue
		}
		queues, failure := subfolders(fsys, topic)
		err = cmp.Or(err, failure)
		for _, queue := range queues {
			if n, ok := parseName(queue); ok {
				names = append(names, n)
			}
		}
	}
	return names, err
}

// likeness says how well a folder fits the metadata.
type likeness int

const (
	foreign likeness = iota
	possible
	proven
)

// compare looks for a file whose first record has the listed store time. Names prove nothing, because clusters share them.
func (d *Dir) compare(root string, l listing) likeness {
	hasFiles, differs := false, false
	for _, name := range l.queues() {
		q := &Queue{dir: d, name: name}
		q.records, _, _ = d.list(root, folder{name, Records})
		hasFiles = hasFiles || len(q.records) > 0
		for _, file := range l[folder{name, Records}] {
			if time, ok := q.timeAt(file.start); ok && file.size > 0 {
				if time == file.firstTime {
					return proven
				}
				differs = true
			}
		}
	}
	if differs || !hasFiles {
		return foreign
	}
	return possible
}

// choose sets root and listed. It leaves root empty if nothing was uploaded.
func (d *Dir) choose(candidates []string, m metadata) error {
	var uploaded []Name
	ends := map[Name]int64{}
	brokers := slices.Sorted(maps.Keys(m.brokers))
	for _, broker := range brokers {
		for _, n := range m.brokers[broker].queues() {
			uploaded, ends[n] = append(uploaded, n), m.brokers[broker].end(folder{n, Units})/unitSize
		}
	}
	fitting := candidates
	if len(brokers) > 0 {
		fitting = d.bestOf(candidates, m)
	}
	deniesUploads := d.current && len(brokers) == 0 // then a folder outside the store may be another broker's
	var reason string
	switch {
	case len(fitting) == 1 && (!deniesUploads || d.Inside()):
		d.root = fitting[0]
		return nil
	case d.current && len(uploaded) == 0:
		return nil
	case len(fitting) > 1:
		reason = "it could be any of " + d.showAll(fitting) + ", and one of these must be named"
	case len(candidates) > 0:
		reason = fmt.Sprintf("the files that %s lists for %s are not in %s", MetadataFile, strings.Join(brokers, ", "), d.showAll(candidates))
	default:
		reason = cmp.Or(d.outside, "the store") + " has no folder HASH_CLUSTER/" + cmp.Or(strings.Join(brokers, " or "), "BROKER")
	}
	if !d.current {
		uploaded = nil
	}
	return &NotFoundError{reason, uploaded, ends}
}

// bestOf returns the folders that fit the metadata best, and sets listed for one of them.
func (d *Dir) bestOf(candidates []string, m metadata) (fitting []string) {
	best := possible
	for _, root := range candidates {
		for broker, l := range m.brokers {
			if root != "." && path.Base(root) != broker {
				continue
			}
			like := possible
			if len(l.queues()) > 0 {
				like = d.compare(root, l)
			}
			if like > best {
				best, fitting = like, nil
			}
			if like == best {
				fitting, d.listed = append(fitting, root), l
			}
		}
	}
	return fitting
}

func (d *Dir) showAll(paths []string) string {
	shown := make([]string, len(paths))
	for i, p := range paths {
		shown[i] = d.Show(p)
	}
	return strings.Join(shown, ", ")
}
