package acl

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/access"
)

const policyRules = `accounts:
- accessKey: app
  secretKey: s
  policies:
  - {resource: "Topic:shop*", actions: [Pub, Sub], decision: Allow}
  - {resource: "Topic:shop-pay*", actions: [Pub], decision: Deny}
  - {resource: "Topic:shop-pay-test", actions: [All], decision: Allow}
  - {resource: "Topic:tie", actions: [Pub], decision: Deny}
  - {resource: "Topic:tie", actions: [Pub], decision: Allow}
  - {resource: "Topic:near", actions: [Pub], decision: Allow, sourceIps: [192.0.2.0/28, "2001:db8::1"]}
  - {resource: "Topic:shop-far", actions: [Pub], decision: Deny, sourceIps: [192.0.2.0/28]}
  - {resource: "Topic:shop-a", actions: [Pub], decision: Deny, default: true}
  - {resource: "*", actions: [Get], decision: Allow, default: true}
- accessKey: mixed
  secretKey: s
  defaultTopicPerm: SUB
  topicPerms: [open-not=DENY]
  policies:
  - {resource: "Topic:secret*", actions: [Sub], decision: Deny}
  - {resource: "Topic:open*", actions: [All], decision: Allow}
- {accessKey: gone, secretKey: s, admin: true, disabled: true, whiteRemoteAddress: "*"}
`

// may reports whether an account has a right on a topic. Any right but Pub is a way to read.
func may(r *Rules, key, topic string, right Right, from string) bool {
	peer, _ := netip.ParseAddr(from)
	a, free := r.Find(key, peer)
	if right&Pub == 0 {
		a, right = a.For(right), Sub
	}
	var n Needs
	n.Topic(topic, right)
	return free || a != nil && a.Allows(&n) == nil
}

func TestTheMostPrecisePolicyDecides(t *testing.T) {
	r, err := Parse(policyRules)
	require.NoError(t, err)
	for _, tt := range []struct {
		key, topic string
		right      Right
		from       string
		want       bool
	}{
		{"app", "shop-a", Pub, "", true},
		{"app", "other", Pub, "", false},
		{"app", "other", access.Get, "", true},
		{"app", "shop-pay", Pub, "", false},
		{"app", "shop-pay", Sub, "", true},
		{"app", "shop-pay", Pub | Sub, "", true},
		{"app", "shop-pay-test", Pub, "", true},
		{"app", "shop", access.Update, "", false},
		{"app", "tie", Pub, "", false},
		{"app", "near", Pub, "192.0.2.15", true},
		{"app", "near", Pub, "192.0.2.16", false},
		{"app", "near", Pub, "2001:db8::1", true},
		{"app", "near", Pub, "", false},
		{"app", "shop-far", Pub, "192.0.2.16", true},
		{"app", "shop-far", Pub, "", false},
		{"mixed", "other", access.Get, "", true},
		{"mixed", "secret", access.Get, "", false},
		{"mixed", "open", Pub, "", true},
		{"mixed", "open-not", Pub, "", false},
		{"gone", "other", Pub, "192.0.2.1", false},
	} {
		require.Equal(t, tt.want, may(r, tt.key, tt.topic, tt.right, tt.from), "%v", tt)
	}
}

func TestErrorsNameTheLineAndNoSecretKey(t *testing.T) {
	for account, want := range map[string]string{
		"secretKey: *hush": "anchor",
		"secretKey:hush":   "line 2: secretKey",
		"policies: [{resource: 'Topic:a', actions: [Pub], decision: Allow, sourceIp: x}]": "line 2: sourceIp",
		"policies: [{resource: 'Topic:*a', actions: [Pub], decision: Deny}]":              "line 2: resource",
		"policies: [{resource: 'Topic:a', actions: [Pub]}]":                               "line 2: decision",
	} {
		_, err := Parse("accounts:\n- {accessKey: a, " + account + "}")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hush")
	}
}

const (
	storedUser = `{"password":"hush","userType":2}`
	anyTopic   = `{"actions":[3],"decision":1,"resource":{"resourcePattern":1,"resourceType":4}}`
	onPay      = `"resource":{"resourceName":"pay","resourcePattern":3,"resourceType":4}}`
)

func translate(name, user, entries string) *access.Import {
	rules := `{"policies":[{"policyType":1,"entries":[` + entries + `]}]}`
	return access.Translate(map[string][]byte{name: []byte(user)}, map[string][]byte{"User:" + name: []byte(rules)})
}

func TestWhatCannotBeCarriedOverNeverWidensAccess(t *testing.T) {
	for _, tt := range []struct{ user, entries, lost string }{
		{storedUser, anyTopic + `,{"actions":[1],"decision":2,` + onPay, ""},
		{storedUser, anyTopic + `,{"actions":[3,77],"decision":2,` + onPay, "all policies"},
		{storedUser, anyTopic + `,{"actions":[3],"decision":3,` + onPay, "all policies"},
		{storedUser, anyTopic + `,{"actions":[3],"decision":2,"environment":{"sourceIps":["office/24"]},` + onPay, "all policies"},
		{storedUser, anyTopic + `,{`, "all policies"},
		{storedUser, `{"actions":[3],"decision":1,"environment":{"hours":[9]},` + onPay, "a permission"},
		{storedUser, `{"actions":[3],"decision":1,"environment":{"sourceIps":[""]},` + onPay, "a permission"},
		{storedUser, `{"actions":[3],"decision":1,"resource":{"resourceName":"*","resourcePattern":2,"resourceType":4}}`, "a permission"},
		{`{"password":"hush","userType":1,"userStatus":2}`, anyTopic, ""},
		{`{"password":"hush","userStatus":3}`, anyTopic, `user "u" is left out`},
		{`{"password":hush}`, anyTopic, `user "u" is left out`},
	} {
		im := translate("u", tt.user, tt.entries)
		r, err := Parse(string(im.Text))
		require.NoError(t, err)
		require.False(t, may(r, "u", "payments", Pub, "192.0.2.1"), "%v", tt)
		lost := strings.Join(im.Lost, "")
		require.Equal(t, tt.lost == "", lost == "", lost)
		require.Contains(t, lost, tt.lost)
		require.NotContains(t, lost, "hush")
	}
}

func FuzzTranslate(f *testing.F) {
	f.Add("u", storedUser, anyTopic)
	f.Add("- *\n😀", `{"password":" \"#\u0000é\\"}`, `{"actions":[5,9],"decision":2,"environment":{"sourceIps":["::/0"]},`+onPay)
	f.Fuzz(func(t *testing.T, name, user, entries string) {
		im := translate(name, user, entries)
		r, err := Parse(string(im.Text))
		require.NoError(t, err)
		if a := r.Accounts[name]; a == nil {
			require.NotEmpty(t, im.Lost)
		} else {
			require.NotNil(t, a.policies)
		}
	})
}

func BenchmarkMatch(b *testing.B) {
	r, err := Parse(policyRules)
	require.NoError(b, err)
	b.ReportAllocs()
	for peer := netip.MustParseAddr("192.0.2.16"); b.Loop(); {
		access.Match(r.Accounts["app"].policies, access.Topic, "shop-far", Pub, peer)
	}
}
