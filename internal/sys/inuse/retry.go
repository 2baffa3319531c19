package inuse

import "time"

// Retry repeats a call for about a second while its file is in use. That outlasts a tool or a virus scanner that reads a
// small file just when it is replaced.
func Retry(call func() error) error {
	err := call()
	for pause := time.Millisecond; Is(err) && pause < time.Second; pause *= 2 {
		sleep(pause)
		err = call()
	}
	return err
}
