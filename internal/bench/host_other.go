//go:build !linux

package bench

import (
	"errors"
	"os"
)

func openDirect(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func openAIO(*os.File, bool, int, nextRequest) (*Run, error) { return nil, errNoDirect }

func (h *Host) describe(string) {}
