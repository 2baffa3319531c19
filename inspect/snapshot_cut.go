package inspect

import "io/fs"

// foreignLinks are the links in the root whose names no line of RocketMQ has: they may lead anywhere, to the whole disk.
func (s *snapshotter) foreignLinks() (map[string]bool, error) {
	names, err := fs.ReadDir(s.dir.fsys, ".")
	links := make(map[string]bool)
	for _, n := range names {
		if n.Type() == fs.ModeSymlink && !s.dir.knownInRoot(n.Name()) {
			links[n.Name()] = true
		}
	}
	return links, err
}
