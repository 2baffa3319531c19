package broker_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// locks reports whether the client has both queues of lockBody now, or none.
func (p *peer) locks(client string) bool {
	p.w.t.Helper()
	req := remoting.NewRequest(remoting.LockBatchQueues)
	req.Body = lockBody(client)
	resp := p.send(req)
	require.Equal(p.w.t, remoting.Success, resp.Code, resp.Remark)
	return string(resp.Body) != `{"lockOKMQSet":[]}`
}

// kill simulates a crash: it starts a new broker on a copy of the current files.
func (w *world) kill() {
	w.t.Helper()
	image := memfs.New()
	copyFiles(w.t, w.opts.Store.FS, image, ".")
	w.stop()
	w.opts.Store.FS = image
	w.start()
}

func copyFiles(t *testing.T, from mappedfile.FS, to *memfs.FS, dir string) {
	t.Helper()
	entries, err := from.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			require.NoError(t, to.MkdirAll(name, 0o750))
			copyFiles(t, from, to, name)
			continue
		}
		f, err := from.OpenFile(name, os.O_RDONLY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a prepared file, which got its final name meanwhile
		}
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		b := make([]byte, size)
		if _, err := f.ReadAt(b, 0); !errors.Is(err, io.EOF) {
			require.NoError(t, err)
		}
		require.NoError(t, f.Close())
		require.NoError(t, to.WriteFile(name, b))
	}
}

func TestAQueueStaysLockedWhenTheBrokerStartsAgain(t *testing.T) {
	for name, restart := range map[string]func(w *world){
		"stopped": func(w *world) { w.stop(); w.start() },
		"killed":  (*world).kill,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, small("4.9"), func(t *testing.T, w *world) {
				p := w.peer()
				p.puts("T", "m")
				require.True(t, p.locks("a"))
				restart(w)
				p = w.peer()
				require.False(t, p.locks("b"), "a may still consume")
				require.True(t, p.locks("a"))
				time.Sleep(59 * time.Second)
				require.False(t, p.locks("b"))
				restart(w)
				p = w.peer()
				time.Sleep(29 * time.Second)
				require.False(t, p.locks("b"))
				time.Sleep(time.Second)
				require.True(t, p.locks("b"), "a consumes for 30 s at most after its last renewal")

				req := remoting.NewRequest(remoting.UnlockBatchQueues)
				req.Body = lockBody("b")
				require.Equal(t, remoting.Success, p.send(req).Code)
				time.Sleep(5 * time.Second)
				synctest.Wait() // the periodic save is due at this very moment
				restart(w)
				require.True(t, w.peer().locks("c"), "a queue that was given back is free at once")
			})
		})
	}
}
