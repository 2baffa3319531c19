package workload

import "errors"

// Load reads a workload file. An empty name means [Default].
func Load(file string) (*Profile, error) {
	if file == "" {
		return Default(), nil
	}
	return nil, errors.ErrUnsupported
}
