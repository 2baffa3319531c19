package config

import (
	"slices"
)

// Rewrite reads a text as any file under config/ is read, and writes it again.
func Rewrite(text []byte) ([]byte, error) {
	v, err := parse(text)
	if err != nil {
		return nil, err
	}
	return format(&v), nil
}

// Encode returns a table's text.
func Encode(t Table) []byte {
	v := t.encode()
	return format(&v)
}

// ManyValues is a table with one value more than a file may have.
func ManyValues() Table {
	part := value{kind: array, items: make([]value, maxNodes/1024)}
	return frozen{new(ConsumerOffsets), value{kind: array, items: slices.Repeat([]value{part}, 1024)}}
}

// CheckSize returns an error if Load would refuse a file of that size.
func CheckSize(size int) error { return checkLimits("config/a.json", &value{}, size) }

// MaxFile is how many bytes a file may have.
const MaxFile = maxFile

// NewLMQOffsets returns an empty table for LMQOffsetsFile.
func NewLMQOffsets() Table { return &ConsumerOffsets{lmq: true} }
