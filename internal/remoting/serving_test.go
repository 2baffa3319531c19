package remoting_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

func TestNobodyServesAfterTheEnd(t *testing.T) {
	var s remoting.Serving
	require.False(t, s.Ready())
	require.True(t, s.Enter())
	require.True(t, s.Ready())
	require.True(t, s.End())
	require.False(t, s.End())
	require.False(t, s.Ready())
	require.True(t, s.Ended())
	require.False(t, s.Enter())
	s.Leave()
}

func TestTheModeOfTLSFollowsTheCertificate(t *testing.T) {
	s, err := remoting.ServerTLSOf(&network.TLS{}, nil)
	require.NoError(t, err)
	require.Nil(t, s.Config)
	_, err = remoting.ServerTLSOf(&network.TLS{Mode: "perhaps"}, nil)
	require.ErrorContains(t, err, "perhaps")
	_, err = remoting.ServerTLSOf(&network.TLS{CertFile: "absent.pem", KeyFile: "absent.pem"}, nil)
	require.Error(t, err)
}
