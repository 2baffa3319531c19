//go:build !windows

package inuse

import "time"

func sleep(d time.Duration) { time.Sleep(d) }
