package inuse

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRetryDoesNotWaitForAFakeClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, calls := time.Now(), 0
		require.NoError(t, Retry(func() error {
			calls++
			if calls < 3 {
				return Err
			}
			return nil
		}))
		require.Equal(t, began, time.Now())
	})
}
