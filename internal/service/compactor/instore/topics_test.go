package instore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// releasedPolicy is a file as released members write it.
const releasedPolicy = "{\n\t\"topics\": {\n\t\t\"Agreed\": 4096\n\t},\n\t\"index\": 7,\n\t\"sum\": 2369900065\n}"

func memberFiles(t *testing.T, policy []byte) *memfs.FS {
	t.Helper()
	fsys := memfs.New()
	for name, content := range map[string]string{
		layout.MemberIdentity: "{}", layout.CompactedTopics: string(policy),
		"config/topics.json": `{"topicConfigTable":{"Listed":{"topicName":"Listed","attributes":{"cleanup.policy":"COMPACTION"}}}}`,
	} {
		require.NoError(t, fsys.WriteFile(name, []byte(content)))
	}
	return fsys
}

func TestTheSavedPolicyOfAMemberOutranksItsTable(t *testing.T) {
	expect := func(fsys mappedfile.FS, want string) {
		t.Helper()
		topics, err := compacted.Topics(fsys)
		require.NoError(t, err)
		require.Equal(t, []string{want}, topics)
	}
	fsys := memberFiles(t, []byte(releasedPolicy))
	expect(fsys, "Agreed")
	expect(memberFiles(t, []byte(`{"topics":{"Damaged":0},"sum":1}`)), "Listed")
	require.NoError(t, fsys.Remove(layout.MemberIdentity))
	expect(fsys, "Listed")
}

func FuzzSavedPolicy(f *testing.F) {
	f.Add([]byte(releasedPolicy))
	f.Fuzz(func(t *testing.T, text []byte) {
		fsys := memberFiles(t, text)
		saved, err := compacted.Load(fsys)
		if err != nil {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			return
		}
		require.NoError(t, saved.Save(fsys, 0o600))
		again, err := compacted.Load(fsys)
		require.NoError(t, err)
		require.True(t, saved.Equal(again.Policy))
	})
}
