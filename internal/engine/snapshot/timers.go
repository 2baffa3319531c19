package snapshot

import (
	"context"
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/timerlog"
)

// copyOwnTimerFiles copies the timer files of a running store, which replaces them every few seconds. A mix of two
// versions would make RocketMQ deliver early or never.
func (s *copier) copyOwnTimerFiles(context.Context) error {
	for range 100 {
		c, _ := timerlog.ReadCheckpoint(s.from.FS()) // any other file is copied as it is
		if s.Clean || !c.Own {
			return nil
		}
		if err := s.copyTimerVersion(c); err != nil || s.timersCopied {
			return err
		}
	}
	return errors.New(timerlog.CheckpointFile + " keeps changing: run the snapshot again")
}

// copyTimerVersion opens all files first, and copies them only if the checkpoint is still c.
func (s *copier) copyTimerVersion(c timerlog.Checkpoint) error {
	names := []string{timerlog.CheckpointFile}
	logs, err := timerlog.Files(s.from.FS())
	if c.LogEnd > 0 { // otherwise the checkpoint needs no other file
		names = append(names, timerlog.WheelFile)
		for _, f := range logs {
			names = append(names, f.Name())
		}
	}
	files := make(map[string]*File)
	for _, name := range names {
		if f, openErr := s.from.Open(name); openErr == nil {
			defer f.Close()
			files[name] = f
		} else if !errors.Is(openErr, fs.ErrNotExist) {
			return openErr
		}
	}
	if now, _ := timerlog.ReadCheckpoint(s.from.FS()); now != c || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for name, f := range files {
		if err == nil {
			err = s.copyWhole(name, f)
		}
	}
	s.timersCopied = true
	return err
}

func (s *copier) skipsTimerFile(name string) bool {
	ofTimers := name == timerlog.Dir || name == timerlog.WheelFile || name == timerlog.CheckpointFile
	return s.timersCopied && ofTimers
}
