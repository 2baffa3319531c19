package redolog_test

import "github.com/rocketstore/rocketstore/redolog"

// unit returns a valid unit for an index: prepared, prepared, the end of the first of them, and so on.
func unit(index int64) redolog.Unit {
	u := redolog.Unit{PhysicalOffset: 1000 + index*200, Size: 200, TagsCode: redolog.Prepared}
	if index%3 == 2 {
		u.TagsCode = 1000 + (index-2)*200
	}
	return u
}

func unitBytes(n int64) []byte {
	var b []byte
	for i := range n {
		b = unit(i).AppendTo(b)
	}
	return b
}
