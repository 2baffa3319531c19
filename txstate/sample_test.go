package txstate_test

import "github.com/rocketstore/rocketstore/txstate"

// record returns a valid record for a number.
func record(number int64) txstate.Record {
	return txstate.Record{
		CommitOffset: 1000 + number*200, Size: 200, StoredAt: int32(1_700_000_000 + number), GroupHash: int32(number % 7),
		State: txstate.Prepared,
	}
}

func recordBytes(n int64) []byte {
	var b []byte
	for i := range n {
		b = record(i).AppendTo(b)
	}
	return b
}
