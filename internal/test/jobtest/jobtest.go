// Package jobtest runs the tests of the jobs service against a store in memory. It also has a [Scene] of jobs in every state.
package jobtest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// Key names the group of a Rig.
var Key = pops.Key{Topic: "Orders", Name: "kitchen"}

// Rig is a store in memory with one open group. It runs in a bubble of synctest, so waiting costs no time.
type Rig struct {
	*testing.T
	disk    *memfs.FS
	Store   *rocketstore.Store
	Service *jobs.Service
	Queue   *jobs.Queue
}

// Run runs a test with one message for each body.
func Run(t *testing.T, bodies []string, test func(*Rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &Rig{T: t, disk: memfs.New()}
		r.open()
		defer func() { _ = r.Store.Abandon() }()
		for _, body := range bodies {
			_, err := r.Store.Put(t.Context(), &message.Message{Topic: Key.Topic, Body: []byte(body)})
			require.NoError(t, err)
		}
		test(r)
	})
}

func (r *Rig) open() {
	var err error
	r.Store, err = rocketstore.Open("", &rocketstore.Options{FS: r.disk, SegmentSize: 64 << 10, QueueSegmentSize: 2000, NoIndex: true})
	require.NoError(r, err)
	r.Service = (*assembly.Store)(r.Store).Jobs()
	r.Queue, err = r.Service.Open(Key.Topic, Key.Name, jobs.Config{Attempts: 2})
	require.NoError(r, err)
}

// Crash opens the store and the group again, without a close.
func (r *Rig) Crash() {
	require.NoError(r, r.Store.Abandon())
	r.open()
}

// Receive returns the jobs that can start now, which stay invisible for a minute. It checks their bodies.
func (r *Rig) Receive(want ...string) []jobs.Delivery {
	r.Helper()
	got, err := r.Queue.Receive(r.Context(), &jobs.Request{Max: 10, Invisible: time.Minute, NoWait: true}, nil)
	require.NoError(r, err)
	var bodies []string
	for i := range got {
		bodies = append(bodies, string(got[i].Message.Body))
	}
	require.ElementsMatch(r, want, bodies)
	return got
}
