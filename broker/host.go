package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/timerlog"
)

// host is the broker as its core and its front see it. It keeps their methods out of the public API.
type host struct{ *Broker }

// Identity returns the broker's names and addresses. A host name stays a name.
func (h host) Identity() register.Identity {
	o, own := &h.opts, h.core.Address()
	addr := own.String()
	if hostName.MatchString(o.AdvertisedIP) {
		addr = joinHostPort(o.AdvertisedIP, int(own.Port))
	}
	return register.Identity{
		Cluster: o.Cluster, Name: o.Name, ID: o.ID, Addr: addr, HAAddr: joinHostPort(o.advertisedHA, cmp.Or(o.HAPort, int(own.Port)+1)),
		GRPC: h.grpc.port.Load().endpoint(),
	}
}

func (h host) TopicsChanged() { h.registrar.Changed() }

func (h host) QueuesOf(ctx context.Context, topic string) (queues []network.Queue, alone bool, err error) {
	brokers, err := h.registrar.QueuesOf(ctx, topic)
	slices.SortFunc(brokers, func(x, y route.QueueData) int { return cmp.Compare(x.BrokerName, y.BrokerName) })
	for _, d := range brokers {
		queues = append(queues, meta.ReadableQueues(d.BrokerName, topic, d.ReadQueueNums, d.Perm)...)
	}
	return queues, len(h.opts.NameServers) == 0, err
}

func (h host) Disks() (queues *mappedfile.Usage, logs map[string]mappedfile.Usage) {
	if h.opts.Store.FS != nil {
		return nil, nil
	}
	if disk, err := usageOf(filepath.Join(h.opts.Dir, recovery.QueueDir)); err == nil {
		queues = &disk
	}
	dirs := h.opts.Store.LogDirs
	if len(dirs) == 0 {
		dirs = []string{defaultLogDir(&h.opts)}
	}
	logs = map[string]mappedfile.Usage{}
	for _, dir := range dirs {
		if disk, err := usageOf(dir); err == nil {
			logs[dir] = disk
		}
	}
	return queues, logs
}

func usageOf(dir string) (disk mappedfile.Usage, err error) {
	err = withDir(nil, dir, func(fsys mappedfile.FS) (err error) {
		disk, err = mappedfile.DiskUsage(fsys)
		return err
	})
	return disk, err
}

func (h host) TimerCheckpoint() (c timerlog.Checkpoint, err error) {
	err = withDir(h.opts.Store.FS, h.opts.Dir, func(fsys mappedfile.FS) (err error) {
		c, err = timerlog.ReadCheckpoint(fsys)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return c, err
}

// fallbackMemory is the assumed memory size in bytes if the real one is unknown.
const fallbackMemory = 8 << 30

// machineMemory returns the machine's memory size in bytes. Only Linux tells it.
func machineMemory() int64 {
	text, _ := os.ReadFile("/proc/meminfo") // a missing file has no number
	_, total, _ := strings.Cut(string(text), "MemTotal:")
	var kib int64
	if _, err := fmt.Sscan(total, &kib); err != nil {
		return fallbackMemory
	}
	return kib << 10
}
