package main

import (
	"log"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// These are set after all imported packages are initialized, and before any test runs.
var (
	logsToStderr = log.Writer() == os.Stderr
	logFlags     = log.Flags()
)

// storectl links the broker and every library that the module uses outside its tests.
func TestImportsLeaveTheStandardLoggerAlone(t *testing.T) {
	require.True(t, logsToStderr, "the init of an imported package has redirected the standard logger")
	require.Equal(t, log.LstdFlags, logFlags)
}
