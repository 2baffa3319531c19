package operate

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func putVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	var m message.Message
	var body, key, tag string
	var headers headerFlag
	cmd := &cobra.Command{
		Use:   "put DIR --topic T --body B",
		Short: "Append one message to a store, creating the store if needed",
		Long: `Append one message to a store. Without --body, the body is empty. A compacted topic needs --key,
and an empty body deletes that key.

A missing or empty directory becomes a new store, unless the message is rejected. A directory with
other files is refused.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			m.Body, w.Options.HoldDelayed = []byte(body), true
			for _, p := range [][2]string{{message.PropertyKeys, key}, {message.PropertyTags, tag}} {
				if p[1] == "" {
					continue
				}
				if m.Properties, err = m.Properties.Set(p[0], p[1]); err != nil {
					return err
				}
			}
			headers.applyTo(&m)
			r, err := putOne(cmd.Context(), a, args[0], &w.Options, &m)
			if err != nil {
				return err
			}
			return a.Table(cli.Right("OFFSET", 12), cli.Right("QOFFSET", 9), cli.Right("SIZE", 7), cli.Left("ID", 32)).Row(struct {
				PhysicalOffset int64  `json:"physicalOffset"`
				QueueOffset    int64  `json:"queueOffset"`
				StoreSize      int    `json:"storeSize"`
				MsgID          string `json:"msgId"`
			}{r.PhysicalOffset, r.QueueOffset, r.Size, r.MessageID()}, r.PhysicalOffset, r.QueueOffset, r.Size, r.MessageID())
		},
	}
	w.AddTo(cmd)
	headers.add(cmd)
	f := cmd.Flags()
	f.StringVarP(&m.Topic, "topic", "t", "", "topic of the message")
	f.Int32Var(&m.QueueID, "queue", 0, "queue id")
	f.StringVar(&body, "body", "", "body of the message")
	f.StringVar(&key, "key", "", "message keys, separated by spaces")
	f.StringVar(&tag, "tag", "", "message tag")
	_ = cmd.MarkFlagRequired("topic")
	return cmd
}

// putOne puts a message. On failure it removes the store if it created one.
func putOne(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options, m *message.Message) (r rocketstore.PutResult, err error) {
	fresh, err := resume.FreshAt(dir, o.LogDirs)
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil && !errors.Is(err, rocketstore.ErrLocked) { // a locked store belongs to another process
			err = errors.Join(err, fresh.Undo())
		}
	}()
	s, err := stores.Open(ctx, a, dir, o)
	if err != nil {
		return r, err
	}
	stored, err := (*assembly.Store)(s).Put(ctx, m, assembly.Loose) // Close syncs, and neither a signal nor a timeout ends that wait
	return rocketstore.PutResult(stored), errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}
