package main

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

// programArgs names the variable that makes the test binary act as storectl.
const programArgs = "STORECTL_PROGRAM_ARGS"

func TestMain(m *testing.M) {
	if args := os.Getenv(programArgs); args != "" {
		os.Args = append(os.Args[:1], strings.Fields(args)...)
		main()
	}
	// The tests must stay away from the developer's own RocketMQ.
	for _, name := range []string{"NAMESRV_ADDR", "ROCKETMQ_HOME", "ROCKETMQ_ZONE", "JAVA_OPT", "JAVA_OPT_EXT", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"} {
		_ = os.Unsetenv(name)
	}
	for _, pair := range os.Environ() { // and from their S3 service
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			_ = os.Unsetenv(name)
		}
	}
	debug.SetGCPercent(400) // each verb allocates its buffers again, and the live heap is small
	m.Run()
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}
