package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
)

// forCore returns the options that the core applies.
func (o *Options) forCore() *core.Settings {
	s := o.tuning
	s.Cluster, s.Name, s.ID, s.AdvertisedIP, s.SyncMaster = o.Cluster, o.Name, o.ID, o.AdvertisedIP, o.SyncMaster
	s.DefaultTopicQueues, s.NoAutoTopics, s.NoAutoGroups, s.TraceTopic = o.DefaultTopicQueues, o.NoAutoTopics, o.NoAutoGroups, o.TraceTopic
	s.MaxMessageSize, s.Memory = o.Store.MaxMessageSize, o.Memory
	s.Light.Reads, s.Light.Sends = o.Store.ConsumerOffsetsFile == config.LMQOffsetsFile, o.MultiDispatch
	return &s
}

// remoteSettings returns the table as tools see it: without the private values, and with some fixed ones that mqadmin's
// exports require.
func remoteSettings() []setting {
	fixed := func(name, value string) setting {
		return setting{Name: name, Get: func(*Options) string { return value }}
	}
	table := supportedSettings()
	for i, s := range table {
		if s.Private {
			table[i].Get = nil
		}
	}
	return append(table,
		setting{Name: "haProtected", Get: func(o *Options) string { return strconv.FormatBool(o.haKeys != nil) }},
		fixed("filterServerNums", "0"),
		fixed("slaveReadEnable", "false"),
		fixed("clientCallbackExecutorThreads", strconv.Itoa(runtime.NumCPU()))) // tools show it as the CPU count
}

// Reconfigure applies all properties or none. A read-only settings file does not prevent the change.
func (h host) Reconfigure(ctx context.Context, text string) (_ *core.Settings, applied string, err error) {
	err = settings.Change(settings.Broker(), h.inForce(), remoteSettings(), text) // a tool may send back what Properties returned
	if errors.Is(err, properties.ErrNotLive) {
		return nil, "", refusal.Forbidden.Errorf("%v", err)
	} else if err != nil {
		return nil, "", err
	}
	live, _ := properties.LivePairs(supportedSettings(), text) // Change has parsed it
	var lines []byte
	for _, p := range live {
		lines = properties.Append(lines, p.Name, p.Value)
	}
	was, changed := h.given(), h.given()
	if err := properties.Change(changed, supportedSettings(), string(lines)); err != nil {
		return nil, "", err
	}
	if err := h.checkChange(was, changed); err != nil {
		return nil, "", err
	}
	if err := h.saveConfig(live); safefile.Unwritable(err) {
		h.opts.Logger.Warn("cannot save the change, so it lasts until the broker stops: also make it in the settings file", "file", h.opts.ConfigFile, "err", err)
	} else if err != nil {
		return nil, "", err
	}
	if err := h.changeStore(context.WithoutCancel(ctx), was, changed); err != nil {
		return nil, "", err
	}
	h.current.Store(changed)
	changed.warnAgelessDeletion()
	return changed.forCore(), string(lines), nil
}

// checkChange refuses options with which the broker would not start, or that would take a topic's messages early.
func (h host) checkChange(was, changed *Options) error {
	rules := retention.Rules(changed.retention())
	_, errs := rules.WithDefaults()
	old := was.Store.Retention.MaxAge
	mayDeleteSooner := rules.MaxAge < old || old == 0
	if mayDeleteSooner && !h.core.Follows() {
		errs = append(errs, h.core.CheckLogAge(rules.MaxAge))
	}
	if rules.MaxAge == 0 && was.Store.Retention.MaxAge > 0 && rules.DiskRatio > 0 {
		errs = append(errs, errors.New("without fileReservedTime, diskMaxUsedSpaceRatio would delete messages of any age: set that to 0 first"))
	}
	return errors.Join(append(errs, changed.check()...)...)
}

// saveConfig writes the changed properties into Options.ConfigFile. Unlike RocketMQ, it leaves the rest of the file
// alone, so that flags and defaults do not end up there.
func (h host) saveConfig(live []properties.Pair) error {
	file := h.opts.ConfigFile
	if file == "" || len(live) == 0 {
		return nil
	}
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() && !info.IsDir() { // reading a pipe again would block
		return fmt.Errorf("not a regular file: %w", fs.ErrPermission)
	}
	text, err := textfile.Read(file, properties.MaxSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	edited, err := properties.Edit(string(text), live)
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
	return properties.Print(h.inForce(), listed)
}
