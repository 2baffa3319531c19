package main

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync"

	_ "modernc.org/sqlite"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

const (
	topic  = "Orders"
	group  = "shop"
	schema = `CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, item TEXT NOT NULL, message INTEGER NOT NULL UNIQUE)`
)

// shop keeps orders in a database and announces each one with a message.
type shop struct {
	db    *sql.DB
	store *rocketstore.Store
}

// openShop opens both, and ends the transactions that a crash left open.
func openShop(ctx context.Context, dir string) (*shop, error) {
	store, err := rocketstore.Open(filepath.Join(dir, "messages"), &rocketstore.Options{SegmentSize: 8 << 20})
	if err != nil {
		return nil, err
	}
	db, err := sql.Open("sqlite", filepath.Join(dir, "shop.db"))
	if err != nil {
		return nil, errors.Join(err, store.Close(ctx))
	}
	db.SetMaxOpenConns(1) // concurrent callers take turns, or SQLite would refuse some as busy
	s := &shop{db, store}
	if _, err = db.ExecContext(ctx, schema); err == nil {
		err = s.endOpenTransactions(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.close(ctx))
	}
	return s, nil
}

// order stores a row and a message: both or neither.
func (s *shop) order(ctx context.Context, id int, item string) error {
	prepared, err := s.prepare(ctx, item)
	if err != nil {
		return err
	}
	err = s.insert(ctx, id, item, prepared.PhysicalOffset)
	return errors.Join(err, s.end(context.WithoutCancel(ctx), prepared.PhysicalOffset, prepared.QueueOffset))
}

// prepare stores a message that readers do not see yet. It is on the disk before a row can point to it.
func (s *shop) prepare(ctx context.Context, item string) (rocketstore.PutResult, error) {
	p, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, group)
	if err != nil {
		return rocketstore.PutResult{}, err
	}
	return s.store.Put(ctx, &message.Message{Topic: topic, Body: []byte(item), Properties: p})
}

func (s *shop) insert(ctx context.Context, id int, item string, messageOffset int64) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO orders VALUES (?, ?, ?)`, id, item, messageOffset)
	return err
}

// end commits a prepared message if a row points to it, and otherwise rolls it back. The database alone decides.
func (s *shop) end(ctx context.Context, messageOffset, number int64) error {
	e := rocketstore.TransactionEnd{ProducerGroup: group, PreparedOffset: messageOffset, Number: number}
	row := s.db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM orders WHERE message = ?)`, messageOffset)
	if err := row.Scan(&e.Commit); err != nil {
		return err
	}
	_, err := s.store.EndTransaction(ctx, e)
	return err
}

// endOpenTransactions ends them concurrently, so that they share syncs.
func (s *shop) endOpenTransactions(ctx context.Context) error {
	var all []rocketstore.OpenTransaction
	for open, err := range s.store.OpenTransactions(ctx) {
		if err != nil {
			return err
		}
		all = append(all, open)
	}
	var ends sync.WaitGroup
	errs := make([]error, len(all))
	for i, open := range all {
		ends.Go(func() { errs[i] = s.end(ctx, open.PhysicalOffset, open.Number) })
	}
	ends.Wait()
	return errors.Join(errs...)
}

func (s *shop) close(ctx context.Context) error {
	return errors.Join(s.db.Close(), s.store.Close(ctx))
}
