package config

// Encode returns the text that [Save] would write for a table, or [ErrTooLarge].
func Encode(t Table) ([]byte, error) {
	v := t.encode()
	text := format(&v)
	return text, checkLimits(t.File(), &v, len(text))
}
