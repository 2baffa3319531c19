package browser

import (
	"bytes"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// scale is a client that keeps nothing, and weighs the heap whenever the number of lines has grown by half.
type scale struct {
	http.ResponseWriter
	lines, weighed int
	peak           uint64
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func (s *scale) Write(b []byte) (int, error) {
	s.lines += bytes.Count(b, []byte("\n"))
	if s.lines >= s.weighed*3/2 {
		s.weighed, s.peak = s.lines, max(s.peak, liveHeap())
	}
	return len(b), nil
}

func TestALongDownloadNeedsNoMoreMemoryThanAShortOne(t *testing.T) {
	many := longtest.Size(8000, 100_000)
	s, err := New(hourly(t, many, 0), "store", "")
	require.NoError(t, err)
	for path, heads := range map[string]int{"/messages.jsonl": 0, "/messages.csv": 1} {
		peak := func(query string, matches int) uint64 {
			w := &scale{ResponseWriter: httptest.NewRecorder()}
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path+"?q=xx&column=stored"+query, nil))
			require.Equal(t, matches+heads, w.lines)
			return w.peak
		}
		short := peak("&until="+timeField(dawn+999), 1000)
		require.Less(t, peak("", many), short+512<<10, path)
	}
}

// failingDisk cannot open one file.
type failingDisk struct {
	fs.FS
	name string
}

func (d failingDisk) Open(name string) (fs.File, error) {
	if name == d.name {
		return nil, fs.ErrPermission
	}
	return d.FS.Open(name)
}

func TestADownloadThatCannotReadAFileFails(t *testing.T) {
	whole := hourly(t, 10, 0, 1, 2)
	segments, _, err := whole.Segments(finding.Ignore)
	require.NoError(t, err)
	d, err := read.Open(failingDisk{whole.FS, segments[1].File})
	require.NoError(t, err)
	s, err := New(d, "store", "")
	require.NoError(t, err)
	server := httptest.NewServer(s)
	defer server.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/messages.csv", nil)
	require.NoError(t, err)
	answer, err := server.Client().Do(r)
	require.NoError(t, err)
	_, err = io.ReadAll(answer.Body)
	require.Error(t, err)
	require.NoError(t, answer.Body.Close())
}
