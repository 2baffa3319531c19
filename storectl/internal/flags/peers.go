package flags

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/consensus"
)

// Peers is the value of --peers.
type Peers []string

// Require adds --peers to a command that talks to running members.
func (p *Peers) Require(cmd *cobra.Command) {
	cmd.Flags().Var(p, "peers", "one or more running members, HOST:PORT,…")
	_ = cmd.MarkFlagRequired("peers")
}

// String implements pflag.Value.
func (p *Peers) String() string { return strings.Join(*p, ",") }

// Type implements pflag.Value.
func (p *Peers) Type() string { return "list" }

// Set implements pflag.Value. It also splits at semicolons and spaces, and skips empty entries. An empty list is an
// error, so that an unset shell variable does not start a broker without replication.
func (p *Peers) Set(list string) error {
	addrs := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
	if len(addrs) == 0 {
		return errors.New("the list is empty: want HOST:PORT,…")
	}
	for _, addr := range addrs {
		if err := CheckMemberAddr(addr); err != nil {
			return err
		}
		*p = append(*p, addr)
	}
	return nil
}

// CheckMemberAddr returns an error unless addr is a HOST:PORT that leaves room for the group's port.
func CheckMemberAddr(addr string) error {
	const maxPort = 65535 - consensus.PortOffset
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return fmt.Errorf("%q is not an address: want HOST:PORT, such as 10.0.0.1:10911", addr)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > maxPort {
		return fmt.Errorf("%q: the port must be a number from 1 to %d", addr, maxPort)
	}
	return nil
}
