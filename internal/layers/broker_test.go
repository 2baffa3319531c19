package layers_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheBrokersFrontsAndRegistrarKnowTheProtocol(t *testing.T) {
	require.Contains(t, table, "broker/internal/core")
	for pkg, allowed := range table {
		if room, ok := strings.CutPrefix(pkg, "broker/internal/"); !ok || room == "remote" || room == "messaging" || room == "register" {
			continue
		}
		for _, protocol := range []string{"internal/remoting", "internal/fastjson", "internal/route", "broker/internal/remote", "broker/internal/register"} {
			require.NotContains(t, allowed.module, protocol, pkg)
		}
	}
}
