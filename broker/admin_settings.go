package broker

import (
	"runtime"
	"strconv"
)

// remoteSettings returns the properties that tools see: all settings, and some fixed values that mqadmin's exports
// require. The fixed values are not settings, so a broker.conf with other values still loads.
func remoteSettings() []setting {
	fixed := func(name, value string) setting {
		return setting{Name: name, Get: func(*Options) string { return value }}
	}
	return append(settings(),
		fixed("filterServerNums", "0"),
		fixed("slaveReadEnable", "false"),
		setting{Name: "useTLS", Get: func(o *Options) string { return strconv.FormatBool(o.NameServerTLS != nil) }}, // for the broker's outgoing connections
		fixed("clientCallbackExecutorThreads", strconv.Itoa(runtime.NumCPU())))                                      // tools show it as the CPU count
}
