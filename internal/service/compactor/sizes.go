package compactor

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ChooseSizes returns the sizes that the store's program or broker has chosen, or zeros if nothing shows a choice. It changes nothing.
// asked comes from the options, and saved from the store's marker; both may be zero.
//
// Files of the default sizes show no choice, because a tool creates them when it knows no better. Files of any other sizes must
// match the options.
func ChooseSizes(fsys mappedfile.FS, asked, saved compactlog.Sizes, logger *slog.Logger) (compactlog.Sizes, error) {
	if asked == (compactlog.Sizes{}) {
		if !isPossible(saved) {
			saved = compactlog.Sizes{}
		}
		chosen := cmp.Or(shownSizes(fsys, saved), saved)
		if chosen == (compactlog.Sizes{}) { // a repair may have taken the last files of a store without a marker
			for _, aside := range derive.SetAside(fsys) {
				chosen = cmp.Or(shownSizes(aside, saved), chosen)
			}
		}
		return chosen, nil
	}
	_, err := compactlog.Open(fsys, compactlog.Options{ReadOnly: true, Sizes: asked})
	if !errors.Is(err, mappedfile.ErrCorrupt) {
		return asked, err
	}
	if _, other := compactlog.Open(fsys, compactlog.Options{ReadOnly: true, Sizes: defaultSizes()}); other != nil {
		return asked, contradiction(err)
	}
	logger.Warn("the compaction files keep their default sizes; the settings apply once no such file is left",
		"file", compactlog.Root, "sizes", defaultSizes(), "settings", asked)
	return asked, nil
}

// sizeOptions names the two options in errors.
const sizeOptions = "Compaction.SegmentSize and Compaction.QueueSegmentSize"

// WrongSizes names the options in an error of [compactlog.SizesFor].
func WrongSizes(err error) error { return remedy.WrongOptions(fmt.Errorf("%s: %w", sizeOptions, err)) }

// contradiction blames the options if compactlog.Open has refused their sizes. It returns any other error unchanged.
func contradiction(err error) error {
	refusal, ok := errors.AsType[*mappedfile.CorruptError](err)
	if !ok || refusal.File != compactlog.Root {
		return err
	}
	return &remedy.ContradictionError{Option: "Compaction", File: refusal.File, Err: fmt.Errorf("%w (%s)", refusal.Err, sizeOptions)}
}

// shownSizes returns the sizes of the files if they show a choice, or zeros. [Service.Open] reports what is unreadable.
func shownSizes(fsys mappedfile.FS, likely compactlog.Sizes) compactlog.Sizes {
	dir, err := openPreferring(fsys, compactlog.Options{ReadOnly: true, Sizes: likely})
	if err != nil || dir.Sizes() == defaultSizes() || !isPossible(dir.Sizes()) {
		return compactlog.Sizes{}
	}
	return dir.Sizes()
}

// openPreferring is compactlog.Open, but existing files outrank the sizes in the options.
func openPreferring(fsys mappedfile.FS, o compactlog.Options) (*compactlog.Dir, error) {
	dir, err := compactlog.Open(fsys, o)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		return compactlog.Open(fsys, compactlog.Options{ReadOnly: o.ReadOnly})
	}
	return dir, err
}

func defaultSizes() compactlog.Sizes {
	sizes, _ := compactlog.SizesFor(0, 0) // the defaults are valid
	return sizes
}

// isPossible reports whether some settings lead to these sizes.
func isPossible(s compactlog.Sizes) bool {
	sizes, err := compactlog.SizesFor(s.Log-s.Units, s.Units) // an exact multiple is rounded up
	return err == nil && sizes == s
}
