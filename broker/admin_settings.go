package broker

import (
	"runtime"
	"slices"
	"strconv"
)

// remoteSettings returns the properties that tools see: the settings of a single broker, and some fixed values that
// mqadmin's exports require.
func remoteSettings() []setting {
	fixed := func(name, value string) setting {
		return setting{Name: name, Get: func(*Options) string { return value }}
	}
	return append(slices.Concat(identitySettings(), serviceSettings(), storeSettings()),
		setting{Name: "haProtected", Get: func(o *Options) string { return strconv.FormatBool(o.haKeys != nil) }},
		fixed("filterServerNums", "0"),
		fixed("slaveReadEnable", "false"),
		fixed("clientCallbackExecutorThreads", strconv.Itoa(runtime.NumCPU()))) // tools show it as the CPU count
}
