package consumer_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/network"
)

func TestTheFirstErrorOfARefusedConsumerIsTheBrokersReason(t *testing.T) {
	for name, rights := range map[string]string{
		"topic": "  defaultTopicPerm: DENY\n  defaultGroupPerm: SUB\n",
		"group": "  defaultTopicPerm: SUB\n  defaultGroupPerm: DENY\n",
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "plain_acl.yml")
			require.NoError(t, os.WriteFile(file, []byte("accounts:\n- accessKey: reader-key\n  secretKey: reader-secret\n"+rights), 0o600))
			inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
				w.fill("T", "m", 1)
				w.stop("a")
				w.brokers["a"].opts.ACL, w.brokers["a"].opts.ACLFile = true, file
				w.start("a")
				o := w.options("one", nil, "T")
				o.ClientOptions.Credentials = &network.Credentials{AccessKey: "reader-key", SecretKey: "reader-secret"}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var first error
				for _, first = range w.consume(o).Messages(ctx) {
					break
				}
				require.ErrorContains(t, first, "not permitted")
			})
		})
	}
}
