package acl

import (
	_ "embed"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

//go:embed testdata/plain_acl.yml
var accessRules string

// rightsOf returns an account's rights on a topic and on a group.
func rightsOf(r *Rules, key, topic, group string) string {
	onTopic, _ := r.Accounts[key].of(topic, false)
	onGroup, _ := r.Accounts[key].of(group, true)
	return spell(onTopic) + " " + spell(onGroup)
}

// white reports whether an address list matches ip.
func white(list, ip string) (bool, error) {
	a, err := parseAddresses(list)
	return err == nil && a.has(netip.MustParseAddr(ip)), err
}

func TestAccessRulesAreRead(t *testing.T) {
	r, err := Parse(accessRules)
	require.NoError(t, err)
	require.Equal(t, "PUB|SUB SUB", rightsOf(r, "RocketMQ", "T", "G"))
	require.Equal(t, "DENY DENY", rightsOf(r, "RocketMQ", "U", "Closed"))
	require.Equal(t, "DENY DENY", rightsOf(r, "admin", "T", "G"))
	for text, want := range map[string]string{
		"other: 1":                      "line 1: allowed: globalWhiteRemoteAddresses, accounts, dataVersion",
		"accounts:\n  - accessKey: a\n": "line 2: an account needs accessKey and secretKey",
		"accounts:\n  accessKey: a\n":   "line 2: an account is expected",
		"accounts:\n\t- accessKey: a":   "line 2: found character that cannot start any token (indent with spaces",
		"accounts:\n- accessKey: a\n  secretKey: b\n  admin: perhaps":               `line 4: admin: `,
		"accounts:\n- accessKey: a\n  secretKey: b\n  topicPerms:\n  - T":           `"T": want NAME=DENY`,
		"accounts:\n- accessKey: a\n  secretKey: b\n  color: red":                   "line 4: color: unknown account field",
		"accounts:\n- accessKey: a\n  secretKey: b\n- accessKey: a\n  secretKey: c": `line 4: access key "a" has two accounts`,
		"accounts:\n- accessKey: 'a":                                                "line 2: found unexpected end of stream",
		"globalWhiteRemoteAddresses:\n- 1.2.3":                                      `line 1: globalWhiteRemoteAddresses: "1.2.3" is not an address`,
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

// The real broker rewrites the file after mqadmin updateAclConfig (4.9.7).
func TestAccessRulesThatTheRealBrokerWroteAreRead(t *testing.T) {
	r, err := Parse(`globalWhiteRemoteAddresses:
- '*'
- 1.2.3.4-9
accounts:
- accessKey: RocketMQ
  secretKey: 12345678
  whiteRemoteAddress: null
  admin: false
  defaultTopicPerm: DENY
  topicPerms:
  - T=PUB|SUB
- accessKey: it''s
  secretKey: 'ab#c: d''12'
  admin: true
dataVersion:
- counter: 2
  timestamp: 1796020352750
`)
	require.NoError(t, err)
	require.Equal(t, "PUB|SUB DENY", rightsOf(r, "RocketMQ", "T", "G"))
	require.Equal(t, "DENY DENY", rightsOf(r, "it''s", "T", "G"))
	require.Equal(t, "ab#c: d'12", r.Accounts["it''s"].SecretKey)
}

func TestARuleMayNameTheOriginalOfAnEscapedName(t *testing.T) {
	topic, group := message.EscapeName("pay.eu"), message.EscapeName("bill.eu")
	for rules, want := range map[string]string{
		"topicPerms: [pay.eu=DENY], groupPerms: [bill.eu=DENY]":      "DENY DENY",
		"topicPerms: [pay.eu=PUB], groupPerms: [bill.us=DENY]":       "PUB SUB",
		"topicPerms: ['" + topic + "=DENY', pay.eu=PUB, pay-eu=PUB]": "DENY SUB",
	} {
		r, err := Parse("accounts: [{accessKey: a, secretKey: b, defaultTopicPerm: SUB, defaultGroupPerm: SUB, " + rules + "}]")
		require.NoError(t, err)
		require.Equal(t, want, rightsOf(r, "a", topic, group), rules)
	}
}

func TestAccessRulesMayBeAnyYAML(t *testing.T) {
	const clean = "globalWhiteRemoteAddresses:\n- '*'\naccounts:\n- accessKey: a\n  secretKey: '0012'\n  admin: true\n  topicPerms:\n  - T=PUB\n"
	want, err := Parse(clean)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"brackets":    "globalWhiteRemoteAddresses: ['*']\naccounts: [{accessKey: a, secretKey: 0012, admin: Yes, topicPerms: [T=PUB]}]",
		"Notepad":     "\ufeff# rules\r\n---\r\n" + strings.ReplaceAll(clean, "\n", " \r\n\t\r\n") + "---\r\n",
		"UTF-16":      "\xff\xfe" + strings.Join(strings.Split(clean, ""), "\x00") + "\x00",
		"GBK comment": "# \xd5\xcb\xba\xc5\n" + clean,
		"bare star":   strings.ReplaceAll(clean, "'", ""),
		"anchors":     "base: &b {admin: on, secretKey: x, <<: *b}\n" + strings.Replace(clean, "admin: true", "<<: *b", 1),
		"folded":      strings.Replace(clean, "'0012'", ">-\n    0012", 1),
	} {
		got, err := Parse(text)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	_, err = Parse(strings.Join(strings.Split(clean, ""), "\x00") + "\x00")
	require.ErrorContains(t, err, "UTF-16 without a byte order mark")
	_, err = Parse(clean + "---\n" + clean)
	require.ErrorContains(t, err, "line 9: a second YAML document")
}

func TestWhiteAddresses(t *testing.T) {
	for list, want := range map[string]map[string]bool{
		"1.2.3.4":              {"1.2.3.4": true, "1.2.3.5": false, "::1": false},
		"1.2.3.4,5.6.7.8":      {"5.6.7.8": true, "1.2.3.5": false},
		"1.2.3.{4,5}, 9.*.*.1": {"1.2.3.5": true, "1.2.3.6": false, "9.8.7.1": true},
		"1.2.3.4-9":            {"1.2.3.9": true, "1.2.3.10": false},
		"*":                    {"1.2.3.4": true, "::1": true},
		"::1":                  {"::1": true, "1.2.3.4": false},
		"":                     {"1.2.3.4": false},
	} {
		for ip, inside := range want {
			has, err := white(list, ip)
			require.NoError(t, err, list)
			require.Equal(t, inside, has, "%s in %s", ip, list)
		}
	}
	for _, list := range []string{"1.2.3", "1.2.3.x", "1.2.3.9-4", "1.2.3.256", "a.b.c.d"} {
		_, err := white(list, "1.2.3.4")
		require.Error(t, err, list)
	}
}

func FuzzParseRules(f *testing.F) {
	f.Add(policyRules)
	f.Add(accessRules)
	f.Add("accounts:\n- \n  - a: {\n")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Parse(text); err != nil {
			require.NotEmpty(t, err.Error())
		}
		_, _ = white(text, "1.2.3.4")
	})
}
