package timer

import (
	"slices"
	"strconv"
	"unsafe"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// properties builds a stored list of properties in memory that is used again.
type properties []byte

// copyOf starts the list as a copy of another, without some names and without what describes only the old record.
func (p *properties) copyOf(list []byte, without ...string) {
	*p = (*p)[:0]
	for len(list) > 0 {
		name, _, rest := timerindex.CutProperty(list)
		switch string(name) {
		case message.PropertyCRC32, timerindex.PropertyOrigin, timerindex.PropertyEnqueued, timerindex.PropertyDequeued, timerindex.PropertyRollLabel,
			timerindex.PropertyServed, reserved.JobID:
		default:
			if !slices.Contains(without, borrow(name)) {
				*p = append(*p, list[:len(list)-len(rest)]...)
			}
		}
		list = rest
	}
	if n := len(*p); n > 0 && (*p)[n-1] != 2 {
		*p = append(*p, 2)
	}
}

// add adds a property whose value is the joined parts.
func (p *properties) add(name string, parts ...string) {
	*p = append(append(*p, name...), 1)
	for _, part := range parts {
		*p = append(*p, part...)
	}
	*p = append(*p, 2)
}

// addNumbers adds a property whose value is some numbers with spaces between them.
func (p *properties) addNumbers(name string, numbers ...int64) {
	*p = append(append(*p, name...), 1)
	for _, n := range numbers {
		*p = append(strconv.AppendInt(*p, n, 10), ' ')
	}
	(*p)[len(*p)-1] = 2
}

// addJobID adds the id of a timed job.
func (p *properties) addJobID(id jobid.ID) {
	*p = append(append(*p, reserved.JobID...), 1)
	*p = append(id.AppendTo(*p), 2)
}

// list returns the list as the dialect ends it. It is valid until the next change.
func (p *properties) list(d *dialect.Dialect) message.Properties {
	if d.EndsProperties {
		return message.Properties(borrow(*p))
	}
	return message.Properties(borrow((*p)[:len(*p)-1]))
}

// borrow returns b as a string that must not outlive the next change of b.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
