package timerlog_test

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/timerlog"
)

func TestRealFilesDecodeAndEncodeToTheSameBytes(t *testing.T) {
	for _, dir := range []string{golden.Unpack(t, "rocketmq-5.3.3/timer"), golden.UnpackMode(t, "timer-waiting-5.3.3")} {
		fsys := openDir(t, dir)
		c, err := timerlog.ReadCheckpoint(fsys)
		require.NoError(t, err)
		require.False(t, c.Own)
		require.Equal(t, golden.ReadFile(t, fsys, timerlog.CheckpointFile), string(c.Append(nil)))
		files, err := timerlog.Files(fsys)
		require.NoError(t, err)
		shape, err := timerlog.ReadShape(fsys)
		require.NoError(t, err)
		require.Equal(t, timerlog.Shape{FileSize: files[0].Size, Precision: 1000}, shape)

		slots := make(map[int64]timerlog.Slot)
		end, err := timerlog.ScanLog(fsys, func(at int64, u timerlog.Unit) error {
			stored := golden.ReadFile(t, fsys, files[at/shape.FileSize].Name())[at%shape.FileSize:]
			require.Equal(t, stored[:timerlog.UnitSize], string(u.Append(nil)))
			tick := u.SlotTime() / 1000
			s, ok := slots[timerlog.SlotNumber(tick)]
			if !ok {
				s = timerlog.Slot{Tick: tick, First: at, Last: -1}
			}
			require.Equal(t, s.Last, u.Previous)
			s.Last, s.Count = at, s.Count+1
			if u.Magic&timerlog.MagicDelete != 0 {
				s.Count -= 2
			}
			slots[timerlog.SlotNumber(tick)] = s
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, c.LogEnd, end)
		wheel := make(map[int64]timerlog.Slot)
		require.NoError(t, timerlog.ScanWheel(fsys, func(n int64, s timerlog.Slot) error { wheel[n] = s; return nil }))
		require.NotEmpty(t, wheel)
		require.Equal(t, slots, wheel)
	}
}

func TestFullFileEndsAsRocketMQsDoes(t *testing.T) {
	fsys := openDir(t, golden.UnpackMode(t, "timer-waiting-5.3.3"))
	const units = 9 * timerlog.UnitSize // of 520 bytes
	want := golden.ReadFile(t, fsys, timerlog.File{}.Name())[units:]
	require.NoError(t, timerlog.Write(fsys, many(10, 3)))
	require.Equal(t, want, golden.ReadFile(t, fsys, timerlog.File{}.Name())[units:])
	files, err := timerlog.Files(fsys)
	require.NoError(t, err)
	require.Equal(t, []timerlog.File{{Size: 520}, {Start: 520, Size: 520}}, files)
}

func TestAnyChangeByRocketMQRemovesTheMark(t *testing.T) {
	for i := range 7 {
		b := timerlog.Checkpoint{ReadTime: now, Own: true}.Append(nil)
		b[8*i+7]++
		c, err := timerlog.DecodeCheckpoint(b)
		require.NoError(t, err)
		require.False(t, c.Own)
	}
}

func TestMissingAndDamagedCheckpointsDiffer(t *testing.T) {
	fsys := memfs.New()
	_, err := timerlog.ReadCheckpoint(fsys)
	require.ErrorIs(t, err, fs.ErrNotExist)
	for content, want := range map[string]error{
		"": fs.ErrNotExist, string(make([]byte, 4096)): fs.ErrNotExist, "short": mappedfile.ErrCorrupt,
		string(timerlog.Checkpoint{QueueOffset: -1}.Append(nil)):   mappedfile.ErrCorrupt,
		string(timerlog.Checkpoint{ReadTime: 1 << 60}.Append(nil)): mappedfile.ErrCorrupt,
	} {
		require.NoError(t, fsys.WriteFile(timerlog.CheckpointFile, []byte(content)))
		_, err := timerlog.ReadCheckpoint(fsys)
		require.ErrorIs(t, err, want)
	}
}

func FuzzTimerFiles(f *testing.F) {
	f.Add(timerlog.Checkpoint{ReadTime: now, Own: true}.Append(nil)[:80])
	f.Add(timerlog.Unit{Previous: -1, Magic: 1, WriteTime: now, Size: 100}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := timerlog.DecodeCheckpoint(b); err == nil {
			require.Equal(t, b[:56], c.Append(nil)[:56])
		}
		if s, err := timerlog.DecodeSlot(b); err == nil {
			require.Equal(t, b[:28], s.Append(nil)[:28])
		}
		fsys := memfs.New()
		for _, name := range []string{timerlog.File{}.Name(), timerlog.WheelFile, timerlog.CheckpointFile} {
			require.NoError(t, fsys.WriteFile(name, b))
		}
		_, err := timerlog.ScanLog(fsys, func(at int64, u timerlog.Unit) error {
			require.Equal(t, b[at:at+44], u.Append(nil)[:44])
			return nil
		})
		if err != nil {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		}
		shape, err := timerlog.ReadShape(fsys)
		require.NoError(t, err)
		require.Greater(t, shape.FileSize, int64(timerlog.UnitSize))
	})
}
