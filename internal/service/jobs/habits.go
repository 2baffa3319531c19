package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A group's habits are its order and its limit of attempts in one topic. The group remembers them, so that a program that leaves
// them out cannot break an order, or give up on a job early. They are attributes in the table of groups, which reaches copies,
// members, backups and exports:
//
//	"rocketstore.order.Orders": "key", "rocketstore.attempts.Orders": "5"
//
// A queue reads them whenever it gets its group, because another leader may have changed them. Each save writes the whole table.
// So in a large table, new habits wait in memory like a listing: for a tick, or for the group's first recorded job.
// A broker's consumers name their order in each request. They neither read nor change the habits.
const (
	orderAttribute    = "rocketstore.order."
	attemptsAttribute = "rocketstore.attempts."

	// cheapGroups is the number of groups up to which Open saves the table before it returns.
	cheapGroups = 10
	// fifoType is the message.type of a topic that is ordered by key.
	fifoType = "FIFO"
)

// orderNames are the values of orderAttribute. A later order of this list keeps all that an earlier one does.
var orderNames = []string{"none", "key", "queue"}

// namedOrders are the orders of orderNames.
var namedOrders = []Order{Unordered, ByKey, ByQueue}

func (o Order) strength() int { return slices.Index(namedOrders, o) }

// habit names one attribute of a group.
type habit struct{ group, attribute string }

func orderOf(k pops.Key) habit    { return habit{k.Name, orderAttribute + k.Topic} }
func attemptsOf(k pops.Key) habit { return habit{k.Name, attemptsAttribute + k.Topic} }

// newHabits holds the values that the table lacks so far.
type newHabits struct {
	mu     sync.Mutex
	values map[habit]string
	kept   bool // the last save has found that the program keeps the table
}

func (n *newHabits) set(h habit, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.values == nil {
		n.values = map[habit]string{}
	}
	n.values[habit{strings.Clone(h.group), h.attribute}] = value
}

func (n *newHabits) get(h habit) (value string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	value, ok = n.values[h]
	return value, ok
}

func (n *newHabits) all() map[habit]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.values)
}

func (n *newHabits) forget(match func(h habit, value string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.values, match)
}

// recall gives a queue the habits that it has asked for, or else those of its group. With an error, it has chosen the stricter
// ones that it knows. The caller holds the turn.
func (s *Service) recall(q *Queue, g *group) error {
	order, orderErr := s.chooseOrder(q, g)
	q.order.Store(uint32(order))
	attempts, attemptsErr := s.chooseAttempts(q)
	q.attempts.Store(int64(attempts))
	return cmp.Or(orderErr, attemptsErr, s.checkTakeover(order))
}

func (s *Service) chooseOrder(q *Queue, g *group) (Order, error) {
	asked := q.config.Order
	text, err := s.valueOf(orderOf(q.key))
	if text == "" && err == nil {
		var found setup
		if found, err = s.setup.Get(); found.types[q.key.Topic] == fifoType {
			text = orderNames[ByKey.strength()]
		}
	}
	switch i := slices.Index(orderNames, text); {
	case err != nil && asked == Unordered:
		return q.Order(), fmt.Errorf("the group may have an order, which cannot be read; correct or remove the file: %w", err)
	case text == "" && asked == Unordered && g.hasJobsBehindKeys(): // from a release that stored no order, or a plain export
		return ByKey, errors.New("messages wait behind their keys, but the group has not stored its order; " +
			"open it once with Ordered or OrderByKey, or call ConsumerGroup.DropOrder")
	case text == "":
		return asked, nil
	case i < 0:
		return ByQueue, invalidHabit(orderOf(q.key), text, "none, key or queue")
	case i <= asked.strength():
		return asked, nil
	case asked == Unordered && !q.config.ByPriority:
		return namedOrders[i], nil
	default:
		return namedOrders[i], fmt.Errorf("the group is ordered by %s, which these options would give up; to allow that, first call ConsumerGroup.DropOrder", text)
	}
}

func (g *group) hasJobsBehindKeys() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.selectJobs((*job).isBehindKey)) > 0
}

func (s *Service) chooseAttempts(q *Queue) (int, error) {
	if q.config.Attempts > 0 {
		return q.config.Attempts, nil
	}
	text, _ := s.valueOf(attemptsOf(q.key)) // an early dead letter is no loss, so a damaged table need not stop an ordered group
	if text == "" {
		listed, _ := s.listedGroups.Get()
		retries := cmp.Or(listed.special[q.key.Name], config.NewGroup("")).RetryMaxTimes
		if retries < 0 {
			return math.MaxInt, nil
		}
		return int(min(int64(retries)+1, math.MaxInt)), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 {
		return math.MaxInt, invalidHabit(attemptsOf(q.key), text, "a positive number")
	}
	return int(min(n, math.MaxInt)), nil
}

func invalidHabit(h habit, text, want string) error {
	return fmt.Errorf("%s: the group's attribute %s is %.40q, want %s; correct or remove it", layout.Groups, h.attribute, text, want)
}

// valueOf returns the present value of a habit, or "".
func (s *Service) valueOf(h habit) (string, error) {
	if value, ok := s.newHabits.get(h); ok {
		return value, nil
	}
	listed, err := s.listedGroups.Get()
	if g := listed.special[h.group]; g != nil {
		value, _ := g.Attributes.Get(h.attribute)
		return value, nil
	}
	return "", err
}

// remember stores the habits that a queue has asked for and got. Jobs must go on without the table, as on a full disk, so a
// failure is logged, and the ticks try again. The caller holds the turn.
func (s *Service) remember(q *Queue) {
	changed := false
	note := func(h habit, value string) {
		if old, _ := s.valueOf(h); old != value {
			s.newHabits.set(h, value)
			changed = true
		}
	}
	if q.config.Order != Unordered && q.config.Order == q.Order() {
		note(orderOf(q.key), orderNames[q.Order().strength()])
	}
	if q.config.Attempts > 0 {
		note(attemptsOf(q.key), strconv.Itoa(q.config.Attempts))
	}
	if listed, _ := s.listedGroups.Get(); changed && listed.count <= cheapGroups {
		s.turn.afterwards(func() error {
			s.complain(s.saveHabits())
			return nil
		})
	}
}

// DropOrder makes a closed group unordered in a topic, until a queue asks for an order again.
func (s *Service) DropOrder(ctx context.Context, k pops.Key) error {
	return s.turn.Do(ctx, func() error {
		if s.queueOf(k) != nil {
			return fmt.Errorf("%w; close it first", ErrInUse)
		}
		if err := s.saveHabits(); err != nil {
			return err
		}
		defer s.listedGroups.Outdate()
		return s.EditGroups(ctx, func(t *config.SubscriptionGroups) bool {
			setHabit(t, orderOf(k), orderNames[Unordered.strength()])
			return true
		})
	})
}

// saveHabits enters the new habits into the table. If the program keeps that, they wait for Close.
func (s *Service) saveHabits() error {
	err := s.saveHabitsWith(s.EditGroups)
	s.newHabits.mu.Lock()
	defer s.newHabits.mu.Unlock()
	s.newHabits.kept = errors.Is(err, errors.ErrUnsupported)
	if s.newHabits.kept {
		return nil
	}
	return err
}

// saveKeptHabits is for Close, after which the program no longer saves its table.
func (s *Service) saveKeptHabits() error {
	if s.hasUnsavedHabits() { // the table is not the program's, and its save has just failed
		return nil
	}
	return s.saveHabitsWith(s.editOwnGroups)
}

// hasUnsavedHabits reports whether a tick should call saveHabits.
func (s *Service) hasUnsavedHabits() bool {
	s.newHabits.mu.Lock()
	defer s.newHabits.mu.Unlock()
	return len(s.newHabits.values) > 0 && !s.newHabits.kept
}

func (s *Service) saveHabitsWith(edit GroupsEditor) error {
	if len(s.newHabits.all()) == 0 {
		return nil
	}
	var saved map[habit]string
	err := edit(context.Background(), func(t *config.SubscriptionGroups) bool {
		saved = s.newHabits.all() // under the table's lock, so that no deleted group returns
		byName := func(a, b habit) int {
			return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.attribute, b.attribute))
		}
		for _, h := range slices.SortedFunc(maps.Keys(saved), byName) {
			setHabit(t, h, saved[h])
		}
		return len(saved) > 0
	})
	if err != nil {
		return fmt.Errorf("save the order and the attempts of a group: %w", err)
	}
	s.listedGroups.Outdate()
	s.newHabits.forget(func(h habit, value string) bool { return saved[h] == value })
	return nil
}

// setHabit also tells RocketMQ when a group begins or ceases to be ordered by queue.
func setHabit(t *config.SubscriptionGroups, h habit, value string) {
	g, known := t.Table.Get(h.group)
	if !known {
		name := strings.Clone(h.group)
		g = config.NewGroup(name)
		t.Table.Set(name, g)
	}
	before := isOrderly(g)
	g.Attributes.Set(h.attribute, value)
	if after := isOrderly(g); after != before {
		g.ConsumeMessageOrderly = after
	}
}

// isOrderly reports whether a group is ordered by queue in some topic.
func isOrderly(g *config.Group) bool {
	for attribute, value := range g.Attributes.All() {
		if strings.HasPrefix(attribute, orderAttribute) && value == orderNames[ByQueue.strength()] {
			return true
		}
	}
	return false
}
