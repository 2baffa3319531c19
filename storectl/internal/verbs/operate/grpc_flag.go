package operate

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
)

// grpcFlag is --grpc: alone, or with a port, an address or "off".
type grpcFlag struct {
	set     *pflag.FlagSet
	on, off bool
	host    string
	port    int  // 0: not given; negative: any
	bare    bool // it came without "=" and before any argument, so the next argument is its value
}

const bareGRPC = "on"

// addTo adds the flag to a command that takes no arguments.
func (f *grpcFlag) addTo(cmd *cobra.Command, usage string) {
	f.set = cmd.Flags()
	f.set.VarPF(f, "grpc", "", usage).NoOptDefVal = bareGRPC
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if f.bare && len(args) > 0 {
			if err := f.Set(args[0]); err != nil {
				return fmt.Errorf("--grpc %q: %w", args[0], err)
			}
			args = args[1:]
		}
		return cobra.NoArgs(cmd, args)
	}
}

func (f *grpcFlag) String() string { return "" }

func (f *grpcFlag) Type() string { return "address" }

func (f *grpcFlag) Set(text string) error {
	*f = grpcFlag{set: f.set, on: true, bare: text == bareGRPC && f.set.NArg() == 0}
	switch ip, _ := netip.ParseAddr(strings.Trim(text, "[]")); {
	case text == bareGRPC, text == "true":
	case text == "off", text == "false":
		f.on, f.off = false, true
	case ip.IsValid():
		f.host = ip.String()
	case text == "localhost":
		f.host = text
	default:
		if host, port, err := net.SplitHostPort(text); err == nil {
			f.host, text = host, port
		}
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return errors.New("want a port from 0 (any) to 65535, HOST:PORT, an IP address, or off")
		}
		f.port = cmp.Or(int(port), -1)
	}
	return nil
}

// apply turns gRPC on if the flag or a setting asks for it.
func (f *grpcFlag) apply(o *broker.Options) {
	o.GRPCPort, o.GRPCBindAddress = cmp.Or(f.port, o.GRPCPort), cmp.Or(f.host, o.GRPCBindAddress)
	if f.off {
		o.GRPCPort = 0
	} else if f.on || o.GRPCPort != 0 {
		o.GRPC = grpcfront.New()
	}
}
