//go:build !linux

package bench

import (
	"errors"
	"os"
)

// canDrop reports whether files can be removed from the page cache.
const canDrop = false

func dropCache(*os.File) error { return errors.ErrUnsupported }

func openDirect(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func openAIO(*os.File, bool, int, nextRequest) (*Run, error) { return nil, errNoDirect }

func (h *Host) describe(string) {}
