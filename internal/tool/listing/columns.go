package listing

import "github.com/rocketstore/rocketstore/internal/forensics/read"

// columnValues returns the chosen columns of a message for JSON.
func (l *Lister) columnValues(r *read.LogRecord) map[string]any {
	if l.Columns == nil {
		return nil
	}
	values := make(map[string]any)
	for i, cell := range l.Columns.Of(&r.Record) {
		values[l.Columns.Names()[i]] = cell.Value()
	}
	return values
}

// addColumns adds the chosen columns to a row. A number that a spreadsheet does not round stays one, even with a minus sign.
func (l *Lister) addColumns(w *Sheet, r *read.LogRecord) {
	for _, cell := range l.Columns.Of(&r.Record) {
		if cell.IsNumber() && len(cell.Text) < maxDigits {
			w.row = append(append(w.row, cell.Text...), ',')
		} else {
			w.Text(cell.Text)
		}
	}
}
