package throttle

import (
	"fmt"
	"math"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
)

// rateAttribute holds a group's rate among its attributes, because RocketMQ has no field for it.
const rateAttribute = "rocketstore.rate"

// Rules say how fast a group may consume. The zero value sets no limit.
type Rules struct {
	Paused bool
	Rate   float64 // messages per second; 0: no limit
}

// RulesOf reads the rules in a group's settings. With an error they lack the rate.
func RulesOf(g *config.Group) (Rules, error) {
	r := Rules{Paused: !g.ConsumeEnable}
	if text, ok := g.Attributes.Get(rateAttribute); ok {
		rate, err := strconv.ParseFloat(text, 64)
		if err != nil || CheckRate(rate) != nil {
			return r, fmt.Errorf("group %s: the attribute %s is %.40q, want a number of 0 or more; set the rate again", g.Name, rateAttribute, text)
		}
		r.Rate = rate
	}
	return r, nil
}

// CheckRate refuses a number that is not a rate.
func CheckRate(perSecond float64) error {
	if math.IsNaN(perSecond) || math.IsInf(perSecond, 0) || perSecond < 0 {
		return fmt.Errorf("the rate is %v: want a positive number of messages per second, or 0 for no limit", perSecond)
	}
	return nil
}

// SetRate writes a valid rate into a group's settings.
func SetRate(g *config.Group, perSecond float64) {
	if perSecond == 0 {
		g.Attributes.Delete(rateAttribute)
	} else {
		g.Attributes.Set(rateAttribute, strconv.FormatFloat(perSecond, 'g', -1, 64))
	}
}
