package workload

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"github.com/rocketstore/rocketstore/message"
)

// keyBytes is the room for one key and its separator.
const keyBytes = 17

// Source makes the messages of one writer. It is not safe for concurrent use.
type Source struct {
	profile    *Profile
	random     *rand.Rand
	topics     []float64   // running sums of the topics' shares
	bodies     [][]float64 // the same for the body lengths of each topic
	queues     []int       // last queue of each topic
	noise      *Noise
	padding    []byte
	properties []byte
	inBurst    int
	message    message.Message
}

// Source returns a source of messages. The same seed gives the same messages.
func (p *Profile) Source(seed uint64) *Source { return p.source(seed, NewNoise(seed, p.MaxBody(), 1)) }

// Sources returns a source for each writer of a measurement. Their bodies differ from those of all earlier runs.
func (p *Profile) Sources(writers int) []*Source {
	all := make([]*Source, writers)
	for i, noise := range Noises(p.MaxBody(), writers) {
		all[i] = p.source(uint64(i), noise)
	}
	return all
}

func (p *Profile) source(seed uint64, noise *Noise) *Source {
	s := &Source{profile: p, random: rand.New(rand.NewPCG(seed, 1)), noise: noise}
	room, shares := 0, 0.0
	for _, t := range p.Topics {
		shares += t.Share
		sums, sum := make([]float64, len(t.Bodies)), 0.0
		for i, size := range t.Bodies {
			sum += size.Share
			sums[i] = sum
		}
		s.topics, s.bodies, s.queues = append(s.topics, shares), append(s.bodies, sums), append(s.queues, s.random.IntN(t.Queues))
		room = max(room, t.Properties, (int(t.Keys)+2)*keyBytes)
	}
	s.properties, s.padding = make([]byte, 0, room), slices.Repeat([]byte{'x'}, room)
	return s
}

// Next returns the next message and allocates nothing. The message, its body and its properties are valid until the next call.
func (s *Source) Next() *message.Message {
	i := s.pick(s.topics)
	t := &s.profile.Topics[i]
	s.queues[i]++
	if s.queues[i] == t.Queues {
		s.queues[i] = 0
	}
	m := &s.message
	m.Topic, m.QueueID, m.Body = t.Name, int32(s.queues[i]), s.noise.Next(t.Bodies[s.pick(s.bodies[i])].Bytes)
	b := s.appendProperties(s.properties, t)
	// A put copies the properties, so each message can have new keys in the same buffer. See BenchmarkNext.
	m.Properties = message.Properties(unsafe.String(unsafe.SliceData(b), len(b)))
	return m
}

// Gap returns the time from one put to the next at a mean rate in messages a second. It is 0 inside a burst.
func (s *Source) Gap(rate float64) time.Duration {
	s.inBurst++
	if s.inBurst < s.profile.Burst {
		return 0
	}
	gap := time.Duration(float64(s.inBurst) / rate * float64(time.Second))
	s.inBurst = 0
	return gap
}

func (s *Source) pick(sums []float64) int {
	if len(sums) == 1 {
		return 0
	}
	i, _ := slices.BinarySearch(sums, s.random.Float64()*sums[len(sums)-1])
	return i
}

func (s *Source) appendProperties(b []byte, t *Topic) []byte {
	if keys := int(t.Keys + s.random.Float64()); keys > 0 {
		b = append(b, message.PropertyKeys+"\x01"...)
		for range keys {
			b = append(strconv.AppendUint(b, s.random.Uint64()|1<<63, 16), ' ')
		}
		b[len(b)-1] = 2
	}
	if missing := t.Properties - len(b) - len("p\x01\x02"); missing > 0 {
		b = append(append(append(b, "p\x01"...), s.padding[:missing]...), 2)
	}
	return b
}
