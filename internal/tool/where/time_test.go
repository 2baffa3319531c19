package where_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/tool/where"
)

func TestTheTimesOfRocketMQAndOfTheToolsAreRead(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.FixedZone("", 8*3600))
	for text, want := range map[string]string{
		"20261129203500":                           "2026-11-29T12:35:00Z",
		"20261129203500123":                        "2026-11-29T12:35:00.123Z",
		"2026-11-29#20:35:00:123":                  "2026-11-29T12:35:00.123Z",
		"2026-11-29#20:35:00":                      "2026-11-29T12:35:00Z",
		"2026-11-29 20:35:00,123":                  "2026-11-29T12:35:00.123Z",
		"2026-11-29T20Z":                           "2026-11-29T20:00:00Z",
		"2026-11-29 20:35 UTC":                     "2026-11-29T20:35:00Z",
		"2026-11-29 20:35:00.123Z":                 "2026-11-29T20:35:00.123Z",
		"2026-11-29T20:35:00.123Z (1795984500123)": "2026-11-29T20:35:00.123Z",
		"1795984500123":                            "2026-11-29T20:35:00.123Z",
		"20261329203500":                           "2612-01-22T03:00:03.5Z",
	} {
		got, err := where.ParseTime(text, now)
		require.NoError(t, err, text)
		require.Equal(t, want, got.UTC().Format(time.RFC3339Nano), text)
	}
}

func TestAChangeRefusesOnlyANumberFarAhead(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for text, refused := range map[string]bool{
		"20261329203500": true, "2026112920": true, "99999999999999": true,
		"20991129203500": false, "2099-11-29": false, "1799999999": false,
	} {
		at, err := where.ParseTime(text, now)
		require.NoError(t, err, text)
		require.Equal(t, refused, where.CheckForChange(text, at, now) != nil, text)
	}
}
