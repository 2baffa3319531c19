package inspect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEmptyTableEqualsAMissingOne(t *testing.T) {
	var f FileDiff
	f.compare(map[string]string{"perm": "{}"}, map[string]string{"forbiddenTable": "{}", "perm": "6"})
	require.Equal(t, []ValueDiff{{"perm", "{}", "6"}}, f.Values)
}
