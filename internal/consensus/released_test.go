package consensus

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// A new release adds its member. Run the test below with -release.member=DIR/store, and pack that folder as
// testdata/stores/member-COMMIT/killed.tar.gz.
var releaseMember = flag.String("release.member", "", "write a killed member's directory there")

const releasedMessages = 101

func TestMembersOfEarlierReleasesOpenWhole(t *testing.T) {
	if *releaseMember != "" {
		writeKilledMember(t, *releaseMember)
	}
	for _, name := range []string{"member-43fdf86/killed", "member-c1eb98c2/killed", "member-2b2160f4/killed", "member-13f8eb73/killed"} {
		dir := golden.Unpack(t, name)
		// The newest messages must come from raft's log, and the state before them from its snapshot.
		for _, segment := range []string{"00000000000000065536", "00000000000000131072"} {
			require.NoError(t, os.Remove(filepath.Join(dir, "commitlog", segment)))
		}
		_, err := Recover(t.Context(), dir, &RecoverOptions{Plain: true})
		require.NoError(t, err)
		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		n := 0
		for r, err := range s.Messages("T", 0, 0) {
			require.NoError(t, err)
			n++
			require.Equal(t, fmt.Sprint(n, strings.Repeat("x", 1000)), string(r.Body))
		}
		require.Equal(t, releasedMessages, n)
		require.NoError(t, s.Close(t.Context()))
	}
}

// writeKilledMember leaves a member with a snapshot in its first segment, and entries that reach into its second.
func writeKilledMember(t *testing.T, to string) {
	g := startGroup(t)
	g.put("T", 30)
	g.cutRaftLog()
	g.put("T", releasedMessages-g.sent)
	g.requireEqual(0, 1, 2)
	g.kill(0, 1, 2)
	require.NoError(t, os.CopyFS(to, os.DirFS(g.opts[1].Dir)))
}
