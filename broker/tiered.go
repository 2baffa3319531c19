package broker

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// tieredSettings returns the settings of tiered storage. The classes only have to be those whose files the store reads.
func tieredSettings() []setting {
	class := func(name, want, advice string, others ...string) setting {
		const prefix = "org.apache.rocketmq.tieredstore."
		return setting{Name: name, Set: func(o *Options, v string) error {
			if v != "" && v != prefix+want && !slices.Contains(others, strings.TrimPrefix(v, prefix)) {
				return fmt.Errorf("allowed: %s%s; %s", prefix, want, advice)
			}
			o.tieredPlugIn = o.tieredPlugIn || name == "messageStorePlugIn" && v != ""
			return nil
		}}
	}
	return []setting{
		class("messageStorePlugIn", "TieredMessageStore", "other plug-ins are not supported"),
		class("tieredBackendServiceProvider", "provider.PosixFileSegment", "other providers are not read", "provider.MemoryFileSegment"),
		class("tieredMetadataServiceProvider", "metadata.DefaultMetadataStore", "other metadata is not read"),
		properties.Text("tieredStoreFilePath", func(o *Options) *string { return &o.Store.TieredDir }),
		properties.Bool("tieredIgnoreUploads", false, func(o *Options) *bool { return &o.Store.Retention.IgnoreUploads }),
	}
}

// tieredDir returns the folder for the store. Brokers share tieredStoreFilePath, so the names of this one choose first.
// Without metadata they alone decide, or a new store would adopt the messages of another broker.
func (o *Options) tieredDir() (dir string) {
	named := o.Store.TieredDir
	if named == "" {
		return ""
	}
	own := filepath.Join(named, tiered.BrokerFolder(o.Cluster, o.Name))
	_ = withDir(o.Store.FS, o.Dir, func(store mappedfile.FS) error { // a new store has no directory yet
		if tiered.HasMetadata(store) {
			dir = named
		}
		for _, folder := range []string{named, own} {
			d, err := tiered.Open(store, tiered.Options{Dir: folder})
			if err == nil && d.Root() == "." {
				dir = folder
			}
			_ = d.Close() // nothing was written
		}
		return nil
	})
	return dir
}

// logTiered says what becomes of tiered storage. It returns the entry of the store directory that holds it, if any, and its topics.
func (b *Broker) logTiered(store mappedfile.FS) (entry string, topics map[string]bool) {
	const noUploads = "this broker uploads no new messages, and deletes nothing there"
	log := b.opts.Logger
	d, err := tiered.Open(store, tiered.Options{Dir: b.opts.tieredDir()})
	defer func() { _ = d.Close() }() // nothing was written
	switch {
	case d != nil && d.Root() != "":
		log.Warn("tiered storage is served; "+noUploads, "dir", d.Show(d.Root()), "queues", len(d.Queues()))
		topics = map[string]bool{}
		for _, q := range d.Queues() {
			topics[q.Topic] = true
		}
		entry = d.Root()
		if !d.Inside() {
			entry, _ = filepath.Rel(b.opts.Dir, d.Show(d.Root()))
		}
	case d != nil || err != nil || b.opts.tieredPlugIn || b.opts.Store.TieredDir != "":
		log.Warn("no tiered storage of this broker is found; "+noUploads, "dir", cmp.Or(b.opts.Store.TieredDir, b.opts.Dir))
	}
	hasQueues := d != nil && len(d.Queues()) > 0
	mayBeInUse := err != nil || hasQueues
	if mayBeInUse && !b.opts.Store.Retention.IgnoreUploads {
		log.Warn("retention keeps the messages that RocketMQ has yet to upload; set tieredIgnoreUploads=true if it will not return")
	}
	entry, _, _ = strings.Cut(filepath.ToSlash(entry), "/")
	return entry, topics
}
