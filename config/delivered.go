package config

import (
	"slices"
	"strconv"
)

// deliveredMember is rocketstore's addition to config/delayOffset.json. RocketMQ ignores it and resumes at the offset in
// offsetTable.
const deliveredMember = "rocketstoreDelivered"

// Delivered lists the messages of a delay level that were delivered beyond the level's stored offset.
type Delivered struct {
	Next   int64      // queue offset up to which the level was delivered
	Last   int64      // physical offset of the message at Next-1; a mismatch means that the entry is stale
	Except [][2]int64 // ranges [from, to) of queue offsets that were not delivered
}

// decodeDelivered reads deliveredMember. It skips invalid entries, whose messages are then delivered again.
func (d *DelayOffsets) decodeDelivered() {
	v := d.read.get(deliveredMember)
	if v == nil {
		return
	}
	for i := range v.members {
		m := &v.members[i]
		level, err := strconv.ParseInt(m.name, 10, 32)
		numbers := make([]int64, 0, len(m.value.items))
		for k := range m.value.items {
			n, bad := m.value.items[k].integer(64)
			if bad != nil {
				err = bad
			}
			numbers = append(numbers, n)
		}
		if err != nil || len(numbers) < 4 || len(numbers)%2 != 0 || !slices.IsSorted(numbers[2:]) {
			continue
		}
		e := Delivered{Next: numbers[0], Last: numbers[1]}
		for run := range slices.Chunk(numbers[2:], 2) {
			e.Except = append(e.Except, [2]int64{run[0], run[1]})
		}
		d.Delivered.Set(int32(level), e)
	}
	d.read.remove(deliveredMember)
}

// encodeDelivered adds deliveredMember, unless it would be empty.
func (d *DelayOffsets) encodeDelivered(to *value) {
	levels := value{kind: object}
	for level, e := range d.Delivered.All() {
		list := value{kind: array, items: []value{integer(e.Next), integer(e.Last)}}
		for _, run := range e.Except {
			list.items = append(list.items, integer(run[0]), integer(run[1]))
		}
		levels.members = append(levels.members, member{name: strconv.Itoa(int(level)), value: list})
	}
	if len(levels.members) > 0 {
		to.set(deliveredMember, levels)
		to.sort()
	}
}
