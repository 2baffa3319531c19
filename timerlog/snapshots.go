package timerlog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Wheel is a file that holds the whole wheel.
type Wheel struct {
	Name string
	// LogEnd is the position of the timer log at which a snapshot was taken, or -1 for [WheelFile].
	LogEnd int64
}

// Wheels returns [WheelFile], which may be missing, and then the snapshots of RocketMQ 5.5, oldest first. With timerWheelSnapshotFlush,
// RocketMQ loads the last of the list and no longer updates the others.
func Wheels(fsys mappedfile.FS) ([]Wheel, error) {
	all := []Wheel{{WheelFile, -1}}
	entries, err := fsys.ReadDir(".")
	for _, e := range entries {
		digits, found := strings.CutPrefix(e.Name(), WheelFile+".")
		if end, err := strconv.ParseUint(digits, 10, 63); found && err == nil {
			all = append(all, Wheel{e.Name(), int64(end)})
		}
	}
	slices.SortFunc(all, func(a, b Wheel) int { return cmp.Compare(a.LogEnd, b.LogEnd) })
	return all, err
}
