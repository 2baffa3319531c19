package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestATopicWithoutAFolderIsNotCreated(t *testing.T) {
	o := small("5.3")
	o.Store.FS = memfs.WithRules(memfs.New(), memfs.Rules{IgnoreCase: true, WindowsNames: true})
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.expect(remoting.Success, creation("Orders", ""))
		for topic, why := range map[string]string{"orders": "differ only in letter case", "a|b": "Windows forbids", "NUL": "for a device"} {
			require.Contains(t, p.expect(remoting.InvalidParameter, creation(topic, "")), why)
		}
	})
}
