package config

// Text returns the text that [Save] would write for a table, or [ErrTooLarge].
func Text(t Table) ([]byte, error) {
	v := t.encode()
	text := format(&v)
	return text, checkLimits(t.File(), &v, len(text))
}
