package inuse

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// OpenFiles counts the files that some readers have open, so that a writer can have them closed. The zero value is open.
type OpenFiles struct {
	mu      sync.Mutex
	files   int
	refusal error // nil while the gate is open
	closed  wait.Bell
}

// Admit calls open unless the gate is shut. Closing the result closes the file. A nil gate admits all.
func (g *OpenFiles) Admit(open func() (io.Closer, error)) (io.Closer, error) {
	if g == nil {
		return open()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.refusal != nil {
		return nil, g.refusal
	}
	f, err := open()
	if err != nil {
		return nil, err
	}
	g.files++
	return closer(sync.OnceValue(func() error {
		err := f.Close()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.files--
		g.closed.Ring()
		return err
	})), nil
}

type closer func() error

func (c closer) Close() error { return c() }

// Shut makes Admit return refusal, and waits until all files are closed. Call Open afterwards, also after an error.
func (g *OpenFiles) Shut(ctx context.Context, refusal error) error {
	for closed := g.closed.Listen(); g.set(refusal) > 0; closed = g.closed.Listen() {
		select {
		case <-closed:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", Err, ctx.Err())
		}
	}
	return nil
}

// Open ends the refusal.
func (g *OpenFiles) Open() { g.set(nil) }

func (g *OpenFiles) set(refusal error) (files int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refusal = refusal
	return g.files
}
