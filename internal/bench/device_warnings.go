package bench

import (
	"fmt"
	"strings"
	"time"
)

const (
	// fastestSync is about the least time for a write and a sync on a disk with a protected cache.
	fastestSync = 20 * time.Microsecond
	// slowSeek is a time for a random read that suggests a spindle. A spindle needs about as long for a sync.
	slowSeek = 2 * time.Millisecond
)

// DeviceWarnings returns the reason to doubt that a sync on a host's disk is durable, and names the cases that were refused there.
func DeviceWarnings(all []Result, h Host) []string {
	var texts []string
	if doubt := doubtSync(all, h); doubt != "" {
		texts = append(texts, "syncs in "+h.Dir+" are too fast to be real: "+doubt)
	}
	for _, r := range all {
		if r.Refused != "" {
			texts = append(texts, r.Name+" was not measured in "+h.Dir+": "+r.Refused)
		}
	}
	return texts
}

func doubtSync(all []Result, h Host) string {
	var fastest Result
	var seek time.Duration
	for _, r := range all {
		if strings.HasPrefix(r.Name, "device/how=direct/op=randread/") {
			seek = r.P50
		}
		waits := r.Syncs > 0 && (strings.HasPrefix(r.Name, "device/") || strings.HasPrefix(r.Name, "sync/"))
		faster := fastest.P50 == 0 || r.P50 < fastest.P50
		if waits && r.P50 > 0 && faster {
			fastest = r
		}
	}
	const check = "a cache probably answers; unless it survives a power cut, acknowledged messages can be lost"
	switch {
	case h.FileSystem == "tmpfs" || h.FileSystem == "ramfs" || strings.HasPrefix(h.Device, "/dev/ram") || strings.HasPrefix(h.Device, "/dev/zram"):
		return fmt.Sprintf("this %s keeps its files in memory; measure a directory on the store's disk", h.FileSystem)
	case h.UnsafeMount != "":
		return fmt.Sprintf("%s is mounted with %s, so a power cut can lose synced messages; mount it without that option", h.FileSystem, h.UnsafeMount)
	case fastest.P50 == 0:
	case fastest.P50 < fastestSync:
		return fmt.Sprintf("%s takes %v, and hardly any disk needs less than %v; %s", fastest.Name, fastest.P50, fastestSync, check)
	case seek >= slowSeek && fastest.P50 < seek/10:
		return fmt.Sprintf("%s takes %v, but a random read takes %v; %s", fastest.Name, fastest.P50, seek, check)
	}
	return ""
}

// unsafeOption returns the option of a mount that turns off syncs or cache flushes, or "".
func unsafeOption(options string) string {
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "nobarrier", "barrier=0", "barrier=none", "volatile", "fsync=volatile", "fsync_mode=nobarrier", "nostrictsync":
			return option
		}
	}
	return ""
}
