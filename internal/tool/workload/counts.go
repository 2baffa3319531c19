package workload

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// listed is the number of topics, and of groups, that a sampled profile has at most. It keeps the file small.
const listed = 16

// counts holds the sums over the sampled records.
type counts struct {
	messages  int64
	oversized int64
	topics    map[string]*topicCount
	arrivals  []arrivals // one for each window
}

type topicCount struct {
	alias                      string // the name in the profile
	messages, keys, properties int64
	sizes                      [24]struct{ messages, bytes int64 } // by the bits of the body's length
	queues                     map[int32]*queue
}

func (c *counts) add(r *commitlog.Record) {
	t := c.topics[string(r.Topic)]
	if t == nil {
		t = &topicCount{queues: map[int32]*queue{}}
		c.topics[string(r.Topic)] = t
	}
	c.messages++
	t.messages++
	t.properties += int64(len(r.Properties))
	for range message.Keys(string(message.Lookup(r.Properties, message.PropertyKeys))) {
		t.keys++
	}
	if len(message.Lookup(r.Properties, message.PropertyUniqueKey)) > 0 {
		t.keys++
	}
	if len(r.Body) > maxBody {
		c.oversized++
	}
	length := min(len(r.Body), maxBody)
	size := &t.sizes[bits.Len(uint(length))]
	size.messages++
	size.bytes += int64(length)
	q := t.queue(r.QueueID)
	if r.SysFlag.Queued() {
		q.first, q.end = min(q.first, r.QueueOffset), max(q.end, r.QueueOffset+1)
	}
}

func (t *topicCount) queue(id int32) *queue {
	if t.queues[id] == nil {
		t.queues[id] = &queue{first: math.MaxInt64}
	}
	return t.queues[id]
}

// profile turns the counts into a profile without groups, and gives each topic its alias.
func (s *sampler) profile() *Profile {
	p := &Profile{}
	p.Rate, p.Burst = s.pace()
	names := slices.SortedFunc(maps.Keys(s.topics), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.topics[b].messages, s.topics[a].messages), cmp.Compare(a, b))
	})
	queues := 0
	for i := range min(len(names), listed) {
		alias, merged := "t"+strconv.Itoa(i+1), names[i:i+1]
		if i == listed-1 && len(names) > listed {
			alias, merged = "others", names[i:]
			s.notef(`the %d smallest topics are merged into "others"`, len(merged))
		}
		p.Topics = append(p.Topics, s.mergeTopics(alias, merged))
		queues += p.Topics[i].Queues
	}
	if queues > maxQueues {
		s.notef("%d queues are scaled down to the limit of %d", queues, maxQueues)
		for i := range p.Topics {
			p.Topics[i].Queues = max(1, p.Topics[i].Queues*(maxQueues-listed)/queues)
		}
	}
	if s.oversized > 0 {
		s.notef("%d bodies are counted with the limit of %d bytes", s.oversized, maxBody)
	}
	return p
}

func (c *counts) mergeTopics(alias string, names []string) Topic {
	out, sum := Topic{Name: alias}, topicCount{}
	for _, name := range names {
		t := c.topics[name]
		t.alias = alias
		out.Queues += len(t.queues)
		sum.messages, sum.keys, sum.properties = sum.messages+t.messages, sum.keys+t.keys, sum.properties+t.properties
		for i, size := range t.sizes {
			sum.sizes[i].messages += size.messages
			sum.sizes[i].bytes += size.bytes
		}
	}
	n := float64(sum.messages)
	out.Share, out.Keys = rounded(100*n/float64(c.messages)), min(rounded(float64(sum.keys)/n), maxKeys)
	out.Properties = int(min(sum.properties/sum.messages, maxProperties))
	for _, size := range sum.sizes {
		if size.messages > 0 {
			out.Bodies = append(out.Bodies, Size{int(size.bytes / size.messages), rounded(100 * float64(size.messages) / n)})
		}
	}
	return out
}

// pace returns the mean rate over the whole log, and the burst of the median window.
func (s *sampler) pace() (rate float64, burst int) {
	var bursts []int
	first, last := math.Inf(1), math.Inf(-1)
	for _, a := range s.arrivals {
		first, last, bursts = min(first, a.first), max(last, a.last), append(bursts, a.burst())
	}
	if last > first {
		rate = min(rounded(float64(s.messages)/s.covered*1000/(last-first)), maxRate)
	}
	slices.Sort(bursts)
	return rate, bursts[len(bursts)/2]
}

// arrivals sums the gaps between the store times of adjacent records, in ms.
type arrivals struct {
	messages, first, last float64
	sum, squares          float64
	longest, second       float64
}

func (a *arrivals) add(storeTime int64) {
	at := float64(storeTime)
	a.messages++
	if a.messages == 1 {
		a.first, a.last = at, at
	}
	gap := max(at-a.last, 0)
	a.last, a.sum = at, a.sum+gap
	a.squares += squaredPause(gap)
	a.longest, a.second = max(a.longest, gap), max(a.second, min(a.longest, gap))
}

// squaredPause ignores a gap of 1 ms, which may be only the tick of the clock.
func squaredPause(gap float64) float64 {
	if gap <= 1 {
		return 0
	}
	return gap * gap
}

// burst returns the length of regular bursts whose gaps vary as much: the mean square divided by the squared mean.
// The longest gap counts like the second longest, because one restart is not a pattern.
func (a *arrivals) burst() int {
	sum, squares := a.sum-a.longest+a.second, a.squares-squaredPause(a.longest)+squaredPause(a.second)
	if sum <= 0 {
		return 1
	}
	return int(min(max(math.Round((a.messages-1)*squares/(sum*sum)), 1), maxBurst))
}

// rounded keeps three significant digits.
func rounded(v float64) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64) // it reads what it wrote
	return v
}
