package inuse

import (
	"time"

	"golang.org/x/sys/windows"
)

// sleep waits in real time, also in a synctest bubble. The caller may hold a mutex, and the bubble's clock stands still while
// a goroutine waits for one.
func sleep(d time.Duration) { windows.SleepEx(uint32(d.Milliseconds()), false) }
