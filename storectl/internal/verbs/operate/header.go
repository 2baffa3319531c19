package operate

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/message"
)

// headerFlag holds the values of --header.
type headerFlag []string

func (h *headerFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar((*[]string)(h), "header", nil, "a header of any name: NAME=VALUE, or NAME for an empty one; may be repeated")
}

func (h *headerFlag) applyTo(m *message.Message) {
	for _, text := range *h {
		name, value, _ := strings.Cut(text, "=")
		m.SetHeader(name, []byte(value))
	}
}
