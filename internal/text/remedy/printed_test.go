package remedy_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

func ExampleStore_Fill() {
	text := "damaged; make it again: storectl rebuild DIR --to NEW queues; storectl swap DIR --from NEW"
	text = remedy.Store{Dir: "store"}.Fill(text)
	fmt.Println(text)
	for _, command := range remedy.Commands(text) {
		fmt.Println(command)
	}
	// Output:
	// damaged; make it again: storectl rebuild store --to store.new queues; storectl swap store --from store.new
	// storectl rebuild store --to store.new queues
	// storectl swap store --from store.new
}

func TestOnlyCommandsAreFilled(t *testing.T) {
	require.Equal(t, "DIR is a store: storectl check s", remedy.Store{Dir: "s"}.Fill("DIR is a store: storectl check DIR"))
	require.Equal(t, "storectl: DIR; mystorectl check DIR", remedy.Store{Dir: "s"}.Fill("storectl: DIR; mystorectl check DIR"))
	require.Equal(t, "storectl check DIR", remedy.Store{Dir: ""}.Fill("storectl check DIR"))
}

func TestANewDirectoryIsOneThatIsNotThere(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "s.new"), 0o700))
	require.Equal(t, "storectl x "+remedy.Quote(filepath.Join(dir, "s.new2")), remedy.Store{Dir: filepath.Join(dir, "s") + "/"}.Fill("storectl x NEW"))
	t.Chdir(dir)
	require.Equal(t, "storectl x "+remedy.Quote(dir+".new"), remedy.Store{Dir: "."}.Fill("storectl x NEW"))
}

// A shell sees one word, the name itself.
func TestQuotedNamesAreOneWord(t *testing.T) {
	ostest.SkipOnWindows(t, "has other shells than sh")
	for _, name := range []string{"store", "my store", "it's", "a;b", `a"b`, "$HOME", "a\\b", "~", "*", "a'; storectl x 'b", "ünï/ç", "(a)&|<>#"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+remedy.Quote(name)).Output()
		require.NoError(t, err)
		require.Equal(t, name, string(out))
		require.Equal(t, []string{"storectl check " + remedy.Quote(name)}, remedy.Commands(remedy.Store{Dir: name}.Fill("x: storectl check DIR; y")))
	}
	require.Equal(t, "./-x", remedy.Quote("-x"))
}
