package inuse

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// OpenFiles counts the files that some readers have open, so that a writer can have them closed. The zero value admits all.
type OpenFiles struct {
	mu      sync.Mutex
	files   int
	refusal error // what Admit returns after Shut; otherwise nil
	closed  wait.Bell
}

// Admit calls open, except between Shut and Open. Closing the result closes the file. A nil OpenFiles admits all.
func (o *OpenFiles) Admit(open func() (io.Closer, error)) (io.Closer, error) {
	if o == nil {
		return open()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refusal != nil {
		return nil, o.refusal
	}
	f, err := open()
	if err != nil {
		return nil, err
	}
	o.files++
	return closer(sync.OnceValue(func() error {
		err := f.Close()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.files--
		o.closed.Ring()
		return err
	})), nil
}

type closer func() error

func (c closer) Close() error { return c() }

// Shut makes Admit return refusal, and waits until all files are closed. Call Open afterwards, also after an error.
func (o *OpenFiles) Shut(ctx context.Context, refusal error) error {
	for closed := o.closed.Listen(); o.set(refusal) > 0; closed = o.closed.Listen() {
		select {
		case <-closed:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", Err, ctx.Err())
		}
	}
	return nil
}

// Open ends the refusal.
func (o *OpenFiles) Open() { o.set(nil) }

func (o *OpenFiles) set(refusal error) (files int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refusal = refusal
	return o.files
}
