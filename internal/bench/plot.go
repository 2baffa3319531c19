package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// plotSize is the width and height of a plot in its own units. The page stretches them, and y grows downwards.
const plotSize = 1000

type plot struct {
	Title      string
	Up, Across []tune.Tick
	Lines      []line
}

// line is a named SVG path.
type line struct{ Name, Path string }

// axis is the upright axis of a plot.
type axis struct {
	ticks []tune.Tick
	at    func(float64) float64
}

// figuresOf returns a figure of each result that has it.
func figuresOf(all []Result, figure func(Result) float64) (known []float64) {
	for _, r := range all {
		if x := figure(r); !math.IsNaN(x) {
			known = append(known, x)
		}
	}
	return known
}

// linearAxis holds rates, from 0 on.
func linearAxis(rates []float64) axis {
	fastest := max(slices.Max(rates), 1)
	step := max(roundUp(fastest/5), 1)
	top := step * math.Ceil(fastest/step)
	a := axis{at: func(rate float64) float64 { return plotSize * (1 - rate/top) }}
	for rate := 0.0; rate <= top; rate += step {
		a.ticks = append(a.ticks, tune.Tick{At: int(a.at(rate)), Label: tune.RateLabel(rate)})
	}
	return a
}

// logAxis holds positive values between two powers of ten.
func logAxis(values []float64, label func(float64) string) axis {
	low, high := math.Floor(math.Log10(slices.Min(values))), math.Floor(math.Log10(slices.Max(values)))+1
	a := axis{at: func(x float64) float64 { return plotSize * (high - math.Log10(x)) / (high - low) }}
	for e := int(low); e <= int(high); e++ {
		a.ticks = append(a.ticks, tune.Tick{At: int(math.Round(a.at(math.Pow10(e)))), Label: label(math.Pow10(e))})
	}
	return a
}

// comparisonPlots plots rate and p99 over the parameter with the most values. Each combination of the others has a line.
func comparisonPlots(group []Result, varied []string) (plots []plot) {
	if len(varied) == 0 {
		return nil
	}
	over := slices.MaxFunc(varied, func(a, b string) int { return len(valuesIn(group, a)) - len(valuesIn(group, b)) })
	values := valuesIn(group, over)
	x := func(value string) int { return plotSize * (2*slices.Index(values, value) + 1) / (2 * len(values)) }
	var across []tune.Tick
	for _, value := range values {
		across = append(across, tune.Tick{At: x(value), Label: value})
	}
	draw := func(title string, y axis, figure func(Result) float64) {
		p := plot{Title: title + " over " + over, Up: y.ticks, Across: across}
		for _, r := range group {
			if math.IsNaN(figure(r)) {
				continue
			}
			var words []string
			for _, name := range varied {
				if name != over {
					words = append(words, name+"="+r.value(name))
				}
			}
			name, verb := strings.Join(words, " "), "L"
			i := slices.IndexFunc(p.Lines, func(l line) bool { return l.Name == name })
			if i < 0 {
				i, verb, p.Lines = len(p.Lines), "M", append(p.Lines, line{Name: name})
			}
			p.Lines[i].Path += fmt.Sprintf("%s%d %.1fh-8h16h-8", verb, x(r.value(over)), y.at(figure(r))) // a short dash marks the point
		}
		plots = append(plots, p)
	}
	rates := figuresOf(group, rateOf)
	y := linearAxis(rates)
	if least := slices.Min(rates); least > 0 && slices.Max(rates) > 20*least {
		y = logAxis(rates, tune.RateLabel)
	}
	draw("rate", y, rateOf)
	if times := figuresOf(group, p99Of); len(times) > 0 {
		draw("p99", logAxis(times, timeLabel), p99Of)
	}
	return plots
}
