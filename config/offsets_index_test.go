package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
)

func TestLookupsByTopicAndGroupFollowEveryChange(t *testing.T) {
	var c config.ConsumerOffsets
	require.Empty(t, c.Groups("T"))
	c.Set("T", "b", 0, 1)
	c.Set("T", "b", 1, 1)
	c.Set("T", "a", 0, 1)
	require.Equal(t, []string{"a", "b"}, c.Groups("T"))

	c.Table.Delete("T@b")
	c.Set("U", "a", 0, 1) // the table has its old length again
	require.Equal(t, []string{"a"}, c.Groups("T"))
	require.Equal(t, []string{"T", "U"}, c.Topics("a"))

	require.NoError(t, config.Decode([]byte(`{"offsetTable":{"V@a":{0:1},"W@a":{0:1}}}`), &c))
	require.Equal(t, []string{"V", "W"}, c.Topics("a"))
	require.Equal(t, 2, c.Table.DeleteFunc(func(key string) bool { return strings.HasSuffix(key, "@a") }))
	require.Empty(t, c.Topics("a"))
}
