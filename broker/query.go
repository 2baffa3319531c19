package broker

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of a response to 12. The first record is always included.
const (
	maxQueried      = 64
	maxQueriedBytes = 4 << 20
	maxUniqueHits   = 32
)

// queryMessage serves 12. It returns a topic's records with a key or unique id, newest first, or "not found" (22).
func (b *Broker) queryMessage(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	q := rocketstore.QueryRequest{
		Topic: f.Text("topic"), Key: f.Text("key"), Max: int(min(f.Int32("maxNum"), maxQueried)), Begin: f.Int64("beginTimestamp"), End: f.Int64("endTimestamp"),
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	if req.Fields.Get("_UNIQUE_KEY_QUERY") == "true" {
		q.Max = maxUniqueHits
	}
	resp := req.Reply(remoting.Success)
	if q.Key != "" && q.Max > 0 && q.End > 0 && q.End >= q.Begin { // the store treats an end of 0 as unlimited
		var err error
		if resp.Body, err = b.queryRecords(ctx, q, b.reader(c, req)); err != nil {
			return nil, err
		}
	}
	if len(resp.Body) == 0 {
		return req.Refuse(remoting.QueryNotFound, "can not find message, maybe time range not correct"), nil
	}
	at, offset := b.store.IndexEnd()
	resp.Fields = remoting.Fields{remoting.Int("indexLastUpdateTimestamp", at), remoting.Int("indexLastUpdatePhyoffset", offset)}
	return resp, nil
}

// queryRecords returns the concatenated results of a query. It skips damaged records and those that the account may
// not read.
func (b *Broker) queryRecords(ctx context.Context, q rocketstore.QueryRequest, a *account) (body []byte, err error) {
	for r, err := range b.store.Query(ctx, q) {
		if errors.Is(err, rocketstore.ErrCorrupt) {
			b.opts.Logger.Error("message cannot be read", "topic", q.Topic, "key", q.Key, "err", err)
			continue
		}
		if errors.Is(err, rocketstore.ErrDiskFull) {
			continue // the older records follow
		}
		if err != nil {
			return nil, err
		}
		if !a.mayRead(q.Topic, message.Properties(r.Properties)) {
			continue
		}
		if len(body) > 0 && len(body)+int(r.Size) > maxQueriedBytes {
			break
		}
		body = r.AppendTo(body)
	}
	return body, nil
}

// viewMessage serves 33: the record at a physical offset, which is the second part of an offset message id.
func (b *Broker) viewMessage(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	offset := f.Int64("offset")
	if err := f.Err(); err != nil {
		return nil, err
	}
	raw, err := b.rawOf(req, offset)
	switch {
	case errors.Is(err, rocketstore.ErrNotFound), errors.Is(err, rocketstore.ErrCorrupt), isOfCatalog(raw):
		return req.Refuse(remoting.SystemError, "can not find message by the offset, %d", offset), nil
	case err != nil:
		return nil, err
	}
	resp := req.Reply(remoting.Success)
	resp.Body = raw
	return resp, nil
}

// isOfCatalog reports whether a record may hold the values of a program, which are not for clients.
func isOfCatalog(raw []byte) bool {
	r, err := commitlog.Decode(raw)
	return err == nil && string(r.Topic) == systopic.Catalog
}
