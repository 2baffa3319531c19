package listing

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

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A group's habits are its order, its limit of attempts and its [Expiry] in one topic. The group remembers them, so that a program that leaves
// them out cannot break an order, or give up on a job early. They are attributes in the table of groups, which reaches copies,
// members, backups and exports:
//
//	"rocketstore.order.Orders": "key", "rocketstore.attempts.Orders": "5", "rocketstore.expiry.Orders": "never"
//
// A queue reads them whenever it gets its group, because another leader may have changed them. Each save writes the whole table.
// So in a large table, new habits wait in memory for a tick. A [pops.MarkHabits] brings them back after a kill; see [Tables.MayWait].
// A broker's consumers name their order in each request. They neither read nor change the habits.
const (
	orderAttribute    = "rocketstore.order."
	attemptsAttribute = "rocketstore.attempts."
	expiryAttribute   = "rocketstore.expiry."

	// cheapGroups is the number of groups up to which Open saves the table before it returns. A group counts once for each topic.
	cheapGroups = 10
	// FifoType is the message.type of a topic that is ordered by key.
	FifoType = "FIFO"
)

// orderNames are the values of orderAttribute. A later order of this list keeps all that an earlier one does.
var orderNames = []string{"none", "key", "queue"}

// namedOrders are the orders of orderNames.
var namedOrders = []board.Order{board.Unordered, board.ByKey, board.ByQueue}

func strengthOf(o board.Order) int { return slices.Index(namedOrders, o) }

// habit names one attribute of a group.
type habit struct{ group, attribute string }

func orderOf(k pops.Key) habit    { return habit{k.Name, orderAttribute + k.Topic} }
func expiryOf(k pops.Key) habit   { return habit{k.Name, expiryAttribute + k.Topic} }
func attemptsOf(k pops.Key) habit { return habit{k.Name, attemptsAttribute + k.Topic} }

// Wish is what a queue asks for. The zero values of Order and Attempts keep what the group has.
type Wish struct {
	pops.Key
	Order    board.Order
	Attempts int
	// ByPriority refuses a group that has an order.
	ByPriority bool
	// MayExpire and Letters replace what the group has, even if they are zero. For Letters, see backlog.LettersAttribute.
	MayExpire bool
	Letters   string
}

// Expiry says whether retention may take a group's jobs.
type Expiry string

// The values of expiryAttribute.
const (
	NoWorkQueue Expiry = "" // the group is one of cursors or of a broker
	Protected   Expiry = "never"
	MayExpire   Expiry = "allowed"
)

// ExpiryOf returns what a group has chosen. If that cannot be read, its jobs stay.
func (ts *Tables) ExpiryOf(k pops.Key) Expiry {
	text, err := ts.valueOf(expiryOf(k))
	if e := Expiry(text); err == nil && (e == NoWorkQueue || e == MayExpire) {
		return e
	}
	return Protected
}

// ForgetExpiry makes a work queue's group an ordinary one.
func (ts *Tables) ForgetExpiry(k pops.Key) { ts.newHabits.Store(expiryOf(k), string(NoWorkQueue)) }

// WorkQueues returns the groups that have chosen an [Expiry], in no order. A key may repeat.
func (ts *Tables) WorkQueues() (keys []pops.Key) {
	add := func(h habit) {
		if topic, ok := strings.CutPrefix(h.attribute, expiryAttribute); ok {
			keys = append(keys, pops.Key{Topic: topic, Name: h.group})
		}
	}
	for h := range ts.newHabits.Range { // before the table, to which a save moves them
		add(h.(habit))
	}
	listed, _ := ts.listedGroups.Get() // after a failure, ExpiryOf protects each group that has an offset
	for name, g := range listed.special {
		for attribute := range g.Attributes.All() {
			add(habit{name, attribute})
		}
	}
	return slices.DeleteFunc(keys, func(k pops.Key) bool { return ts.ExpiryOf(k) == NoWorkQueue })
}

// ChooseOrder returns the order that a queue has asked for, or else that of its group. With an error, it returns the strictest one that it
// knows, which may be the queue's present one. hasWaiting reports whether the log shows jobs that wait behind their keys.
func (ts *Tables) ChooseOrder(w Wish, present board.Order, hasWaiting func() bool) (board.Order, error) {
	asked := w.Order
	text, err := ts.valueOf(orderOf(w.Key))
	if text == "" && err == nil {
		var kind string
		if kind, err = ts.TypeOf(w.Topic); kind == FifoType {
			text = orderNames[strengthOf(board.ByKey)]
		}
	}
	switch i := slices.Index(orderNames, text); {
	case err != nil && asked == board.Unordered:
		return present, fmt.Errorf("the group may have an order, which cannot be read; correct or remove the file: %w", err)
	case text == "" && asked == board.Unordered && hasWaiting(): // from a release that stored no order, or a plain export
		return board.ByKey, errors.New("messages wait behind their keys, but the group has not stored its order; " +
			"open it once with Ordered or OrderByKey, or call ConsumerGroup.DropOrder")
	case text == "":
		return asked, nil
	case i < 0:
		return board.ByQueue, invalidHabit(orderOf(w.Key), text, "none, key or queue")
	case i <= strengthOf(asked):
		return asked, nil
	case asked == board.Unordered && !w.ByPriority:
		return namedOrders[i], nil
	default:
		return namedOrders[i], fmt.Errorf("the group is ordered by %s, which these options would give up; to allow that, first call ConsumerGroup.DropOrder", text)
	}
}

// ChooseAttempts is ChooseOrder for the limit of attempts.
func (ts *Tables) ChooseAttempts(w Wish) (int, error) {
	if w.Attempts > 0 {
		return w.Attempts, nil
	}
	text, _ := ts.valueOf(attemptsOf(w.Key)) // an early dead letter is no loss, so a damaged table need not stop an ordered group
	if text == "" {
		listed, _ := ts.GroupOf(w.Name)
		retries := cmp.Or(listed, config.NewGroup("")).RetryMaxTimes
		if retries < 0 {
			return math.MaxInt, nil
		}
		return int(min(int64(retries)+1, math.MaxInt)), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 {
		return math.MaxInt, invalidHabit(attemptsOf(w.Key), text, "a positive number")
	}
	return int(min(n, math.MaxInt)), nil
}

func invalidHabit(h habit, text, want string) error {
	return fmt.Errorf("%s: the group's attribute %s is %.40q, want %s; correct or remove it", layout.Groups, h.attribute, text, want)
}

// valueOf returns the present value of a habit, or "".
func (ts *Tables) valueOf(h habit) (string, error) {
	if value, ok := ts.newHabits.Load(h); ok {
		return value.(string), nil
	}
	g, err := ts.GroupOf(h.group)
	if g != nil {
		value, _ := g.Attributes.Get(h.attribute)
		return value, nil
	}
	return "", err
}

// Remember notes the habits that a queue has asked for and got. It reports whether the caller should save them now.
func (ts *Tables) Remember(w Wish, got board.Order) (saveNow bool) {
	changed := false
	note := func(h habit, value string) {
		if old, _ := ts.valueOf(h); old != value {
			ts.newHabits.Store(habit{strings.Clone(h.group), h.attribute}, value)
			changed = true
		}
	}
	if w.Order != board.Unordered && w.Order == got {
		note(orderOf(w.Key), orderNames[strengthOf(got)])
	}
	if w.Attempts > 0 {
		note(attemptsOf(w.Key), strconv.Itoa(w.Attempts))
	}
	expiry := Protected
	if w.MayExpire {
		expiry = MayExpire
	}
	note(expiryOf(w.Key), string(expiry))
	note(habit{w.Name, backlog.LettersAttribute + w.Topic}, w.Letters)
	_, _ = ts.listedGroups.Get() // it sets large; ChooseOrder reports a failure
	return changed && !ts.large.Load()
}

// IsShared returns [Options.Shared].
func (ts *Tables) IsShared() bool { return ts.opts.Shared }

// MayWait reports whether listings and habits may wait for a tick even if the group records jobs. The log must then have the habits.
func (ts *Tables) MayWait() bool { return ts.large.Load() && !ts.opts.Shared }

// expiryNames are the values of expiryAttribute, by their numbers in a mark.
var expiryNames = []Expiry{NoWorkQueue, Protected, MayExpire}

// NewHabits returns a mark with the habits of a group that the table lacks. Each of its numbers is 0 for a habit that is not new.
func (ts *Tables) NewHabits(k pops.Key) pops.Mark {
	text := func(h habit) string {
		value, _ := ts.newHabits.Load(h)
		text, _ := value.(string)
		return text
	}
	m := pops.NoHabits
	m.Offset = int64(slices.Index(orderNames, text(orderOf(k))) + 1)
	m.Since, _ = strconv.ParseInt(text(attemptsOf(k)), 10, 64) // 0 without one
	m.Deadline = int64(slices.Index(expiryNames, Expiry(text(expiryOf(k)))))
	return m
}

// SetNewHabits is the reverse of NewHabits. It ignores the numbers that it does not know.
func (ts *Tables) SetNewHabits(k pops.Key, m pops.Mark) {
	for _, h := range []habit{orderOf(k), attemptsOf(k), expiryOf(k)} {
		ts.newHabits.Delete(h)
	}
	if m.Offset > 0 && m.Offset <= int64(len(orderNames)) {
		ts.newHabits.Store(orderOf(k), orderNames[m.Offset-1])
	}
	if m.Since > 0 {
		ts.newHabits.Store(attemptsOf(k), strconv.FormatInt(m.Since, 10))
	}
	if m.Deadline > 0 && m.Deadline < int64(len(expiryNames)) {
		ts.newHabits.Store(expiryOf(k), string(expiryNames[m.Deadline]))
	}
}

// DropOrder stores that a group is unordered in a topic. Call SaveHabits first.
func (ts *Tables) DropOrder(ctx context.Context, k pops.Key) error {
	defer ts.listedGroups.Outdate()
	return ts.opts.EditGroups(ctx, func(t *config.SubscriptionGroups) bool {
		setHabit(t, orderOf(k), orderNames[strengthOf(board.Unordered)])
		return true
	})
}

// SaveHabits enters the new habits into the table. If the program keeps that, they wait for Close.
func (ts *Tables) SaveHabits() error {
	err := ts.saveHabitsWith(ts.opts.EditGroups)
	kept := errors.Is(err, errors.ErrUnsupported)
	ts.keptHabits.Store(kept)
	if kept {
		return nil
	}
	return err
}

// SaveKeptHabits is for Close, after which the program no longer saves its table.
func (ts *Tables) SaveKeptHabits() error {
	if ts.hasUnsavedHabits() { // the table is not the program's, and its save has just failed
		return nil
	}
	return ts.saveHabitsWith(ts.editOwnGroups)
}

// hasUnsavedHabits reports whether a tick should call SaveHabits.
func (ts *Tables) hasUnsavedHabits() bool {
	return !isEmpty(&ts.newHabits) && !ts.keptHabits.Load()
}

func (ts *Tables) saveHabitsWith(edit GroupsEditor) error {
	if isEmpty(&ts.newHabits) {
		return nil
	}
	saved := map[habit]string{}
	err := edit(context.Background(), func(t *config.SubscriptionGroups) bool {
		clear(saved)
		for h, value := range ts.newHabits.Range { // under the table's lock, so that no deleted group returns
			saved[h.(habit)] = value.(string)
		}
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
	ts.listedGroups.Outdate()
	for h, value := range saved {
		ts.newHabits.CompareAndDelete(h, value)
	}
	return nil
}

// setHabit removes a habit whose value is empty. It also tells RocketMQ when a group begins or ceases to be ordered by queue.
func setHabit(t *config.SubscriptionGroups, h habit, value string) {
	g, known := t.Table.Get(h.group)
	if value == "" {
		if known {
			g.Attributes.Delete(h.attribute)
		}
		return
	}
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
		if strings.HasPrefix(attribute, orderAttribute) && value == orderNames[strengthOf(board.ByQueue)] {
			return true
		}
	}
	return false
}
