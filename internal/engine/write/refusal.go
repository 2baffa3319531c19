package write

import "github.com/rocketstore/rocketstore/internal/text/mapfail"

// failedMapping is the error of an append that could not map its segment, with the end of the log at that time.
type failedMapping struct {
	err error
	end int64
}

// refused records why the log has stored nothing, if later appends will fail too. It returns err, which may be nil.
func (w *Writer) refused(err error) error {
	if err != nil && mapfail.Is(err) {
		known := w.MappingErr() != nil
		w.unmapped.Store(&failedMapping{err, w.Log.Queue().Written()})
		if !known {
			w.Logger.Error("puts are refused until the log can be mapped", "err", err)
		}
	}
	return w.Reserve.Refused(err)
}

// MappingErr returns the error of the last append, if that could not map a segment. Each append tries again.
func (w *Writer) MappingErr() error {
	last := w.unmapped.Load()
	if last == nil || last.end != w.Log.Queue().Written() {
		return nil
	}
	return last.err
}
