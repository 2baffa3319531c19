package mappedfile_test

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The disk fails each append after it has written most of it. Then it accepts only some writes of zeros.
func TestAHalfErasedAppendHasNoZerosBeforeItsRemains(t *testing.T) {
	for erasures := range 30 {
		disk := faultfs.On(memfs.New(), faultfs.Write, func(c faultfs.Call) error {
			if !mappedfile.AllZero(c.Data) {
				c.Data = c.Data[:len(c.Data)-1]
				_ = c.Do()
				return syscall.ENOSPC
			}
			erasures--
			if erasures < 0 {
				return syscall.ENOSPC
			}
			return c.Do()
		})
		q, err := mappedfile.Open(disk, "log", &mappedfile.Options{SegmentSize: 4 * page, Mode: mappedfile.Pwrite})
		require.NoError(t, err)
		_, err = q.Append(bytes.Repeat([]byte("x"), 3*page-7))
		require.ErrorIs(t, err, syscall.ENOSPC)
		remains := func() string {
			return strings.TrimRight(golden.ReadFile(t, disk, "log/"+mappedfile.SegmentName(0)), "\x00")
		}
		require.Equal(t, -1, strings.IndexByte(remains(), 0))
		erasures = 30
		require.NoError(t, q.Close())
		require.Empty(t, remains())
	}
}
