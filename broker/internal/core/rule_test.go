package core

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
)

func TestAnOperationWithoutARuleIsRefused(t *testing.T) {
	inCore(t, "4.9", func(t *testing.T, c *Core) {
		for _, c.acl = range []*acl.File{c.acl, nil} {
			who := new(fakeSession).as(t, c, "user")
			for _, operation := range []func() error{
				func() error { return nil },
				func() error { return c.admit(t.Context(), who, rule{}) },
				func() error { return c.admit(t.Context(), who, rule{}.in("G").readOnly()) },
			} {
				err := c.Serve(t.Context(), who, operation)
				require.Equal(t, refusal.Denied, refusal.KindOf(err))
				require.ErrorContains(t, err, "no rule")
			}
		}
	})
}

func TestAnUnknownKeyIsRefusedWhateverTheFrontSays(t *testing.T) {
	inCore(t, "4.9", func(t *testing.T, c *Core) {
		_, err := c.Identify(new(fakeSession), "stranger", func(string, bool) error { return nil })
		require.Equal(t, refusal.Denied, refusal.KindOf(err))
	})
}

// passing calls every operation with an empty request, and returns the names of those that pass the access rules.
// A hook stops them there.
func passing(t *testing.T, c *Core, who *Caller) (names []string) {
	t.Helper()
	c.hook = func(context.Context, string, Description) (func(int32), error) { return nil, errors.New("far enough") }
	for subject, operations := range reflect.ValueOf(c).Elem().Fields() {
		if !subject.IsExported() {
			continue
		}
		for method, operation := range operations.Methods() {
			name := subject.Name + "." + method.Name
			args := []reflect.Value{reflect.ValueOf(t.Context()), reflect.ValueOf(who)}
			for _, in := range slices.Collect(operation.Type().Ins())[2:] {
				if in.Kind() == reflect.Pointer {
					args = append(args, reflect.New(in.Elem()))
				} else {
					args = append(args, reflect.Zero(in))
				}
			}
			results := operation.Call(args)
			err, _ := reflect.TypeAssert[error](results[len(results)-1])
			if kind := refusal.KindOf(err); kind != refusal.Denied {
				require.Equal(t, refusal.Vetoed, kind, "%s must begin with admit", name)
				names = append(names, name)
			}
		}
	}
	return names
}

// A new operation is closed to all but administrators, or it must be listed here.
func TestEveryOperationChecksItsCaller(t *testing.T) {
	inCore(t, "4.9", func(t *testing.T, c *Core) {
		require.Empty(t, passing(t, c, &Caller{Request: wellFormed{}}))
		open := []string{
			"Admin.View", "Offsets.Lowest", "Reads.CheckFilter",
			"Members.Join", "Members.Leave", "Reads.Record", // only while the request names no group and no message
		}
		require.ElementsMatch(t, open, passing(t, c, new(fakeSession).as(t, c, "nobody")))
		require.ElementsMatch(t, append(open,
			"Sends.Send", "Sends.Reply", "Sends.Recall", "Transactions.End", "Reads.Pull", "Reads.Query", "Reads.Units", "Retries.Retry",
			"Offsets.Commit", "Offsets.Committed", "Offsets.Reset", "Groups.Read", "Groups.Topics", "Members.List", "Members.Consuming",
			"Members.Find", "Members.Direct", "Members.Lock", "Members.Unlock", "Members.Assign",
			"Pops.Pop", "Pops.Ack", "Pops.Change", "Pops.Reject", "Sends.MayRecall", "Topics.Locate",
		), passing(t, c, new(fakeSession).as(t, c, "user")))
	})
}
