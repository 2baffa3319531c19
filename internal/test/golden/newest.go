package golden

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// Newest lists the stores that RocketMQ 5.5.0 wrote in each of its modes. The README in testdata/newest describes their traffic.
var Newest = []string{"default", "timers-rocksdb", "rocksdbstore", "pop-kv", "lite", "lite-config2", "config-single", "queues-separate", "users-snapshot"}

// Run says how the real broker ran on one of [Newest], and what it served after a restart.
type Run struct {
	Settings []string            // as "key=value"
	Served   map[string][]string // the keys that the client got, by its action
}

// UnpackNewest is [Unpack] for one of [Newest].
func UnpackNewest(tb testing.TB, name string) string {
	tb.Helper()
	return Unpack(tb, "../newest/"+name+"-5.5.0")
}

// LoadNewest returns the run of one of [Newest]. Sends have no keys.
func LoadNewest(tb testing.TB, name string) Run {
	tb.Helper()
	var file struct {
		Settings []string
		Served   map[string]json.RawMessage
	}
	data, err := os.ReadFile(filepath.Join(root(), "newest", name+"-5.5.0"+expectedSuffix))
	if err == nil {
		err = json.Unmarshal(data, &file)
	}
	if err != nil {
		tb.Fatalf("golden: %s: %v", name, err)
	}
	run := Run{Settings: file.Settings, Served: map[string][]string{}}
	for action, result := range file.Served {
		var keys []string
		if err := json.Unmarshal(result, &keys); err != nil && string(result) != `"ok"` {
			tb.Fatalf("golden: %s: %s: %v", name, action, err)
		}
		run.Served[action] = keys
	}
	return run
}
