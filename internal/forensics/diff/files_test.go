package diff

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEmptyTableEqualsAMissingOne(t *testing.T) {
	var f File
	f.compare(map[string]string{"perm": "{}"}, map[string]string{"forbiddenTable": "{}", "perm": "6"})
	require.Equal(t, []Value{{"perm", "{}", "6"}}, f.Values)
}
