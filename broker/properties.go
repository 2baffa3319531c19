package broker

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
)

// SetProperties reads the text of a RocketMQ .properties file into o, and returns the names of the properties that have no
// effect. It refuses those that promise what this broker does not do, such as authenticationEnabled=true, and near misses
// of the settings for safety, such as aclEnabled.
// Settings that the text omits keep their values. An error names the property, its value and what is allowed.
func (o *Options) SetProperties(text string) (unknown []string, err error) {
	unknown, err = settings.Apply(settings.Broker(), o, supportedSettings(), text)
	if dirs := o.Store.LogDirs; len(dirs) == 1 && filepath.Base(dirs[0]) == derive.CommitLogDir {
		switch home := filepath.Dir(dirs[0]); {
		case o.Dir == "": // a later source may still set the store directory
			o.Dir = home
		case o.dirNamed && home == filepath.Clean(o.Dir): // the log follows the store, even if a flag moves the store
			o.Store.LogDirs = nil
		}
	}
	return unknown, err
}

// Properties returns the effective settings as a text that [Options.SetProperties] reads. An empty size means the existing
// store's size, or the default. The error lists invalid settings; Dir may be empty.
func (o *Options) Properties() (string, error) {
	d := *cmp.Or(o, &Options{})
	var memberErr error
	if len(d.Peers) > 0 {
		memberErr = d.takeOwnAddress(context.Background())
	}
	d, errs := d.filled()
	return properties.PrintFile(&d, supportedSettings()), optionsError(append(errs, memberErr))
}
