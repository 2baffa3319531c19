package storetest

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func TestCloseNeverVouchesForTheRemainsOfAFailedPut(t *testing.T) {
	var full atomic.Bool
	tear := func(c faultfs.Call) error {
		if !full.Load() || !strings.Contains(c.Name, "commitlog") {
			return c.Do()
		}
		if !mappedfile.AllZero(c.Data) { // only the first sector arrives, and cannot be erased
			c.Data = c.Data[:512-c.Off]
			_ = c.Do()
		}
		return syscall.ENOSPC
	}
	inDepot(t, func(o *rocketstore.Options) { o.FS, o.Write = faultfs.On(o.FS, faultfs.Write, tear), mappedfile.Pwrite }, func(d *depot) {
		d.put(&message.Message{Topic: "T", Body: []byte("whole")})
		full.Store(true)
		_, err := d.Put(d.Context(), &message.Message{Topic: "T", Properties: message.Properties("a\x01" + strings.Repeat("\x00", 600) + "end\x02")})
		require.ErrorIs(d, err, rocketstore.ErrDiskFull)
		time.Sleep(time.Second)
		require.ErrorIs(d, d.Close(d.Context()), rocketstore.ErrDiskFull)
		full.Store(false)
		d.open()
		require.Equal(d, []string{"whole"}, d.arrived("T"))
	})
}
