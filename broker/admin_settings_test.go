package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestConfigurationHasWhatMqadminExports(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		text := p.body(remoting.GetBrokerConfig)
		for _, line := range []string{
			"filterServerNums=0", "slaveReadEnable=false", "useTLS=false", "clientCallbackExecutorThreads=[1-9]",
			"maxMessageSize=4194304", "messageDelayLevel=1s",
		} {
			require.Regexp(t, "(?m)^"+line, text)
		}
		p.admin(remoting.Success, remoting.UpdateBrokerConfig, text)
		p.admin(remoting.NoPermission, remoting.UpdateBrokerConfig, "slaveReadEnable=true")
	})
}
