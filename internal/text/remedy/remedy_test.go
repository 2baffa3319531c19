package remedy_test

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

func TestAWrappedErrorIsPrintedForItsReader(t *testing.T) {
	cause := remedy.Errorf("%w: %v", fs.ErrInvalid, remedy.Reopen{OnDamage: "skip", Size: "SegmentSize", Bytes: 8})
	err := errors.Join(errors.New("DIR"), fmt.Errorf("OnDamage: %w", cause))
	require.ErrorIs(t, err, fs.ErrInvalid)
	require.EqualError(t, err, "DIR\nOnDamage: invalid argument: open with OnDamage skip and SegmentSize 8")

	store := remedy.Store{Dir: "NEW", LogDirs: []string{"a,b", "c"}, Sizes: map[string]int64{"SegmentSize": 4, "QueueSegmentSize": 20}}
	require.Equal(t, "DIR\nOnDamage: invalid argument: run "+
		`"storectl recover NEW --on-damage skip --segment-size 8 --commitlog `+remedy.Quote(`"a,b",c`)+` --queue-segment-size 20"`, store.ErrorText(err))
}

// Filling printed advice gives the same as printing it for the store, and its commands can be read back.
func FuzzPrintedCommands(f *testing.F) {
	for _, dir := range []string{"s", `a'"; storectl x`, "-x", "a\\\n", "DIR", "(storectl ", "\xff`"} {
		f.Add(dir)
	}
	f.Fuzz(func(t *testing.T, dir string) {
		require.Equal(t, dir, remedy.Replace(dir, func(command string) string { return command }))
		require.Equal(t, dir, remedy.Store{}.Fill(dir))
		r, store := remedy.Remedy{Action: remedy.Rebuild}, remedy.Store{Dir: dir, LogDirs: []string{dir}}
		require.Equal(t, r.TextFor(store), store.Fill(r.TextFor(remedy.Store{})))
		require.Equal(t, `stop the broker and run ""`, remedy.Replace(r.TextFor(store), func(string) string { return "" }))
	})
}
