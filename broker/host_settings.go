package broker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/service/inside"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
)

// forCore returns the options that the core applies.
func (o *Options) forCore() *core.Settings {
	return &core.Settings{
		Cluster: o.Cluster, Name: o.Name, Region: o.Region, AdvertisedIP: o.AdvertisedIP, ID: o.ID, Permission: o.Permission,

		DefaultTopicQueues: o.DefaultTopicQueues, NoAutoTopics: o.NoAutoTopics, NoAutoGroups: o.NoAutoGroups,
		MaxTopics: o.MaxTopics, MaxGroups: o.MaxGroups,
		NoClusterTopic: o.NoClusterTopic, NoBrokerTopic: o.NoBrokerTopic, NoCompaction: o.noCompaction,
		TraceTopic: o.TraceTopic, NoTrace: o.NoTrace, TraceTopicName: o.TraceTopicName,

		DefaultMode: o.defaultMode, NoBalancing: o.noBalancing, PopFromEnd: o.popFromEnd,

		SyncMaster: o.SyncMaster, RejectTransactions: o.RejectTransactions, NoTimers: o.NoTimers, NoRecall: o.NoRecall,
		RecallNeedsWrite: o.recallNeedsWrite, MaxTimerDelay: o.MaxTimerDelay, Stalled: o.Stalled, MaxSends: o.MaxSends,
		MaxMessageSize: o.Store.MaxMessageSize, ClientTimeout: o.ClientTimeout,

		NoPropertyFilter: o.NoPropertyFilter,
		NoLongPolling:    o.NoLongPolling, NoNotify: o.NoNotify, ShortPolling: o.ShortPolling, LockTimeout: o.LockTimeout,
		CountInMemory: o.CountInMemory, CountOnDisk: o.CountOnDisk, BytesInMemory: o.BytesInMemory, BytesOnDisk: o.BytesOnDisk,
		MemoryRatio: o.MemoryRatio, Memory: o.Memory, MaxHeld: o.MaxHeld,
	}
}

// remoteSettings returns the properties that tools see: the settings of a single broker, and some fixed values that
// mqadmin's exports require.
func remoteSettings() []setting {
	fixed := func(name, value string) setting {
		return setting{Name: name, Get: func(*Options) string { return value }}
	}
	return append(slices.Concat(identitySettings(), serviceSettings(), assignmentSettings(), storeSettings()),
		setting{Name: "haProtected", Get: func(o *Options) string { return strconv.FormatBool(o.haKeys != nil) }},
		fixed("filterServerNums", "0"),
		fixed("slaveReadEnable", "false"),
		fixed("clientCallbackExecutorThreads", strconv.Itoa(runtime.NumCPU()))) // tools show it as the CPU count
}

// Reconfigure applies all properties or none. A read-only settings file does not prevent the change.
func (h host) Reconfigure(text string) (*core.Settings, error) {
	changed := *h.effectiveOptions() // a tool may send back what Properties returned
	err := settings.Change(settings.Broker(), &changed, remoteSettings(), text)
	if err == nil {
		err = errors.Join(changed.check()...)
	}
	if errors.Is(err, properties.ErrNotLive) {
		return nil, refusal.Forbidden.Errorf("%v", err)
	}
	if err != nil {
		return nil, err
	}
	if err := h.saveConfig(text); safefile.Unwritable(err) {
		h.opts.Logger.Warn("cannot save the change, so it lasts until the broker stops: also make it in the settings file", "file", h.opts.ConfigFile, "err", err)
	} else if err != nil {
		return nil, err
	}
	h.current.Store(&changed)
	return changed.forCore(), nil
}

// saveConfig writes the changed properties into Options.ConfigFile. Unlike RocketMQ, it leaves the rest of the file
// alone, so that flags and defaults do not end up there.
func (h host) saveConfig(changes string) error {
	file := h.opts.ConfigFile
	if file == "" {
		return nil
	}
	live, err := properties.LivePairs(remoteSettings(), changes)
	if err != nil || len(live) == 0 {
		return err
	}
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() && !info.IsDir() { // reading a pipe again would block
		return fmt.Errorf("not a regular file: %w", fs.ErrPermission)
	}
	text, err := properties.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	edited, err := properties.Edit(text, live)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return safefile.WriteFileWithBackup(file, []byte(edited), 0o640)
}

func (h host) Properties(forV5 bool) string {
	listed := remoteSettings()
	if h.store.Dialect().ReportsAsV5 && forV5 { // 5.x has no filter servers, but 4.x tools require the key
		listed = slices.DeleteFunc(listed, func(s setting) bool { return s.Name == "filterServerNums" })
	}
	if h.core.Follows() {
		for i, s := range listed {
			if value, ok := map[string]string{"brokerRole": "SLAVE", "slaveReadEnable": "true"}[s.Name]; ok {
				listed[i].Get = func(*Options) string { return value }
			}
		}
	}
	o := h.effectiveOptions()
	o.CountInMemory, o.BytesInMemory = o.forCore().PullLimits(false)
	return properties.Print(o, listed)
}

// effectiveOptions returns the current options with the values that the store chose. A follower needs them for its copy.
func (h host) effectiveOptions() *Options {
	o, layout := *h.live(), h.store.Layout()
	o.HA = o.HA && h.addr != nil // only Start opens the port
	s := &o.Store
	s.Dialect, s.DelayLevels = layout.Dialect, cmp.Or(s.DelayLevels, layout.DelayLevels)
	s.SegmentSize, s.QueueSegmentSize = layout.SegmentSize, layout.QueueSegmentSize
	s.IndexSlots, s.IndexEntries = layout.IndexSlots, layout.IndexEntries
	s.MaxMessageSize = cmp.Or(s.MaxMessageSize, h.store.Dialect().MaxMessageSize)
	s.StateSegmentSize, s.RedoSegmentSize = layout.StateSegmentSize, layout.RedoSegmentSize
	s.Retention.KeepUnconsumed, o.keepNamed = inside.Of(h.store).KeepUnconsumed, true
	s.Compaction = h.effectiveCompaction(s.Compaction)
	return &o
}

// effectiveCompaction returns settings that lead to the sizes of the store's files.
func (h host) effectiveCompaction(c rocketstore.Compaction) rocketstore.Compaction {
	c.Every, c.SegmentSize, c.QueueSegmentSize = cmp.Or(c.Every, 15*time.Minute), cmp.Or(c.SegmentSize, 100<<20), cmp.Or(c.QueueSegmentSize, 10<<20)
	have := inside.Of(h.store).Compactor.Sizes()
	if set, _ := compactlog.SizesFor(c.SegmentSize, c.QueueSegmentSize); set != have {
		c.SegmentSize, c.QueueSegmentSize = have.Log-have.Units, have.Units // an exact multiple is rounded up
	}
	return c
}
