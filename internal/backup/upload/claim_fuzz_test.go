package upload_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/backup/claim"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
)

func FuzzClaim(f *testing.F) {
	for _, seed := range []string{"", `{"version":2}`, `{"version":1,"store":"A","run":1,"termMs":9223372036854775807}`, `{"run":1,"termMs":-1}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		c, err := claim.Decode(content)
		if err != nil {
			require.ErrorIs(t, err, pack.ErrVersion)
		}
		require.GreaterOrEqual(t, c.Term(), 5*time.Second)
		require.LessOrEqual(t, c.Term(), 3*time.Minute)
		require.NotEmpty(t, c.Owner())
	})
}

func FuzzIdentity(f *testing.F) {
	for _, seed := range []string{"", `{}`, `{"id":"a b"}`, `{"id":"A7","restoredAt":5,"uploaded":["s3://a/b"],"barred":["file:///c"]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		id, err := offsite.ParseIdentity(content)
		if err != nil || content == nil {
			return
		}
		require.Regexp(t, `^[A-Za-z0-9]{1,64}$`, id.ID)
		again, err := offsite.ParseIdentity(id.Encode())
		require.NoError(t, err)
		require.Equal(t, id.Encode(), again.Encode())
	})
}
