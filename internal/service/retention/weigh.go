package retention

import (
	"errors"
	"iter"
	"sort"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file estimates the live bytes of segments from their units.

// samplesPerSegment and leastSamples limit the units that weigh reads. A log with fewer live ones is weighed exactly.
const samplesPerSegment, leastSamples = 64, 32 << 10

// weigh estimates the bytes that the live records of some segments would take in a kept file. The first segment with any has a weight.
func (p *plan) weigh(segments []mappedfile.SegmentInfo) ([]int64, error) {
	weights := make([]int64, len(segments))
	if len(segments) == 0 {
		return weights, nil
	}
	inLog, units := map[names.Queue][]kept.Span{}, int64(0)
	for name, live := range p.queues {
		first, err1 := p.byName[name].MinFor(p.start)
		end, err2 := p.byName[name].MinFor(p.endOf(segments[len(segments)-1]))
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		for _, s := range live.Spans {
			if s = (kept.Span{From: max(s.From, first), To: min(s.To, end)}); s.From < s.To {
				inLog[name], units = append(inLog[name], s), units+s.To-s.From
			}
		}
	}
	stride := 1 + units/max(leastSamples, samplesPerSegment*int64(len(segments)))
	// Light queues share their records with each other, and mostly with an ordinary queue.
	own, light, seen := make([]int64, len(segments)), make([]int64, len(segments)), map[int64]bool{}
	for name, spans := range inLog {
		for at, n := range samples(spans, stride) {
			u, err := p.byName[name].Peek(at)
			if err != nil && !reader.IsGone(err) {
				return nil, err
			}
			i := sort.Search(len(segments), func(i int) bool { return p.endOf(segments[i]) > u.PhysicalOffset })
			if u.IsFiller() || i == len(segments) {
				continue
			}
			if at >= p.queues[name].First {
				p.firstServed = min(p.firstServed, u.PhysicalOffset)
			}
			weights[i] += n * kept.Overhead
			bytes := n * min(max(0, int64(u.Size)), p.files.Log.SegmentSize())
			if !names.IsLight(name.Topic) {
				own[i] += bytes
			} else if !seen[u.PhysicalOffset] {
				light[i], seen[u.PhysicalOffset] = light[i]+bytes, true
			}
		}
	}
	for i := range weights {
		weights[i] += max(own[i], light[i])
	}
	return weights, nil
}

// samples yields the first offset of some spans, and then one of each stride. Each comes with the number that it stands for.
func samples(spans []kept.Span, stride int64) iter.Seq2[int64, int64] {
	return func(yield func(at, n int64) bool) {
		left := int64(0)
		for _, s := range spans {
			left += s.To - s.From
		}
		passed := int64(0) // offsets in the spans that were dropped
		for next, n := int64(0), int64(1); left > 0; next, left, n = next+n, left-n, min(stride, left-n) {
			pick := next + int64(uint64(next)*0x9E3779B97F4A7C15>>33)%n // a fixed step could meet a pattern of sizes
			for ; pick-passed >= spans[0].To-spans[0].From; spans = spans[1:] {
				passed += spans[0].To - spans[0].From
			}
			if !yield(spans[0].From+pick-passed, n) {
				return
			}
		}
	}
}
