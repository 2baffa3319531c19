package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/testport"
)

func TestFollowExplainsAWrongPort(t *testing.T) {
	ha := testport.Addr(t)
	_, port, _ := strings.Cut(ha, ":")
	ns := startBroker(t, "--set", "haListenPort="+port)
	for addr, want := range map[string]string{ns: "name server", ha: "HA port"} {
		status, _, errOut := call(t, "follow", addr, newPath(t))
		require.Equal(t, statusTrouble, status)
		require.Contains(t, errOut, want)
	}
}
