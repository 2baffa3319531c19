package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// counterpart is what becomes of an option of mqbroker or mqnamesrv: our flag, or else a refusal with this advice.
type counterpart struct{ flag, advice string }

// counterparts returns the options of RocketMQ 4.9 and 5 that a verb spells differently, without their dashes. -c, -h, -p and the
// broker's -n are the same. As in mqbroker, the options of the proxy count only beside --enable-proxy.
func counterparts(verb string, withProxy bool) map[string]counterpart {
	all := map[string]counterpart{"configFile": {flag: "--config"}, "printConfigItem": {flag: "--print"}, "help": {flag: "--help"}}
	add := func(c counterpart, names ...string) {
		for _, name := range names {
			all[name] = c
		}
	}
	if verb == "namesrv" {
		add(counterpart{advice: "mqnamesrv ignores it; to choose the address, use --bind HOST and --port PORT"}, "n", "namesrvAddr")
		return all
	}
	add(counterpart{flag: "--namesrv"}, "namesrvAddr")
	add(counterpart{flag: "--print"}, "m", "printImportantConfig")
	add(counterpart{flag: "--grpc=true"}, "enable-proxy")
	if withProxy {
		add(counterpart{flag: "--config"}, "bc", "brokerConfigPath")
		add(counterpart{advice: "the proxy's file is not read; give settings such as grpcServerPort with --set, or in the file of --config"},
			"pc", "proxyConfigPath")
		add(counterpart{advice: "leave it out, because the broker serves gRPC clients in its own process"}, "pm", "proxyMode")
	}
	return all
}

// settingName matches the name of a setting, such as brokerIP1 or tls.server.mode.
var settingName = regexp.MustCompile(`^[a-z]+[A-Z.][\w.]*$`)

// translateArguments lets the servers take the command lines of mqbroker and mqnamesrv, or says what to write instead.
// It runs before the flags are parsed, because Java also allows one dash before a long name.
func translateArguments(root *cobra.Command, args []string) ([]string, error) {
	verb, _, _ := root.Find(args) // cobra reports an unknown verb later
	if verb == nil || verb.Parent() != root || !slices.Contains([]string{"broker", "namesrv"}, verb.Name()) {
		return args, nil
	}
	table := counterparts(verb.Name(), slices.Contains(args, "--enable-proxy"))
	args = slices.Clone(args)
	for i := 0; i < len(args); i++ {
		written, _, hasValue := strings.Cut(args[i], "=")
		name := strings.TrimLeft(written, "-")
		c, known := table[name]
		known = known && name != written
		switch {
		case known && c.advice != "":
			return nil, fmt.Errorf("%s: %s", written, c.advice)
		case known:
			args[i] = c.flag + strings.TrimPrefix(args[i], written)
		case strings.HasPrefix(written, "-D"):
			return nil, fmt.Errorf("%s: put options for Java into the variable JAVA_OPT_EXT, or give the setting as --set NAME=VALUE", written)
		case hasValue && settingName.MatchString(name):
			return nil, fmt.Errorf("%s is not a flag: give a setting as --set %s=VALUE", written, name)
		}
		if takesNextArgument(verb.Flags(), args[i]) {
			i++
		}
	}
	return args, nil
}

// takesNextArgument reports whether an argument is a flag, or a run of short flags, whose value follows separately.
func takesNextArgument(set *pflag.FlagSet, arg string) bool {
	needsValue := func(f *pflag.Flag) bool { return f != nil && f.NoOptDefVal == "" }
	if name, long := strings.CutPrefix(arg, "--"); long {
		return needsValue(set.Lookup(name))
	}
	letters, short := strings.CutPrefix(arg, "-")
	for i := 0; short && i < len(letters); i++ {
		if needsValue(set.ShorthandLookup(letters[i : i+1])) {
			return i == len(letters)-1
		}
	}
	return false
}
