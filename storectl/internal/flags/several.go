package flags

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
)

// Several is a flag value that keeps each distinct value of a repeated flag.
type Several[T string | int32 | int64] []T

// AddSeveral adds a flag that may be repeated.
func AddSeveral[T string | int32 | int64](cmd *cobra.Command, s *Several[T], name, usage string) {
	short := ""
	if name == "topic" {
		short = "t"
	}
	cmd.Flags().VarP(s, name, short, usage+"; may be repeated")
}

// String implements pflag.Value.
func (s *Several[T]) String() string { return fmt.Sprint(s.OrZero()[0]) }

// Type implements pflag.Value.
func (s *Several[T]) Type() string { return fmt.Sprintf("%T", s.OrZero()[0]) }

// Set implements pflag.Value.
func (s *Several[T]) Set(text string) (err error) {
	var v T
	switch p := any(&v).(type) {
	case *string:
		*p = text
	case *int64:
		*p, err = strconv.ParseInt(text, 0, 64)
	case *int32:
		var n int64
		n, err = strconv.ParseInt(text, 0, 32)
		*p = int32(n)
	}
	if err == nil && !slices.Contains(*s, v) {
		*s = append(*s, v)
	}
	return err
}

// OrZero returns the values, or one zero value if the flag was not given.
func (s *Several[T]) OrZero() []T {
	if len(*s) == 0 {
		return make([]T, 1)
	}
	return *s
}
