package acl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const withUnknownRights = `accounts:
- accessKey: app
  secretKey: first-secret
  defaultTopicPerm: PUB
  defaultGroupPerm: ALLOW
  topicPerms: [Pay=pub, Orders=SUB, Wages=ALL]
- {accessKey: other, secretKey: second-secret}
`

func TestAnUnknownRightCountsAsDeny(t *testing.T) {
	r, err := Parse(withUnknownRights)
	require.NoError(t, err)
	for topic, want := range map[string]string{"Pay": "DENY DENY", "Orders": "SUB DENY", "Wages": "DENY DENY", "Any": "PUB DENY"} {
		require.Equal(t, want, rightsOf(r, "app", topic, "G"), topic)
	}
	require.Equal(t, []UnknownRight{
		{5, "app", "defaultGroupPerm", "ALLOW"}, {6, "app", "topicPerms", "Pay=pub"}, {6, "app", "topicPerms", "Wages=ALL"},
	}, r.Unknown)
	require.ErrorContains(t, new(Account).Set("topicPerms", []string{"T=ALL"}), "want DENY, PUB", "mqadmin must not save one")
}

func TestAReloadRefusesOnlyNewUnknownRights(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "plain_acl.yml"), time.Now()
	require.NoError(t, os.WriteFile(path, []byte(withUnknownRights), 0o600))
	f, err := Open(path)
	require.NoError(t, err)
	reload := func(text string) (*Rules, error) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		now = now.Add(checkInterval)
		return f.Rules(now)
	}
	r, err := reload(strings.Replace(withUnknownRights, "PUB", "ALLOW", 1))
	require.ErrorContains(t, err, `line 4: defaultTopicPerm: "ALLOW": want DENY, PUB, SUB or PUB|SUB`)
	require.Equal(t, "PUB DENY", rightsOf(r, "app", "Any", "G"))

	r, err = reload("# one line more\n" + strings.Replace(withUnknownRights, "PUB", "SUB", 1))
	require.NoError(t, err)
	require.Equal(t, "SUB DENY", rightsOf(r, "app", "Any", "G"))

	require.NoError(t, f.Edit(func(r *Rules) error { delete(r.Accounts, "other"); return nil }))
	r, err = f.Rules(now)
	require.NoError(t, err)
	require.NotContains(t, r.Accounts, "other")
}
