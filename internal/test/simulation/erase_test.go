package simulation

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/message"
)

// eraseAny stops the store, and erases a message by naming one of its copies. The next opening compares the whole log with
// the model.
func (w *world) eraseAny() {
	w.examineBackup() // it shares the model's records, and keeps their text
	defer w.open()
	w.stop(pick(w, alive, alive, killed, powerCut))
	m := w.model
	candidates := slices.DeleteFunc(slices.Clone(m.stored()), func(r *record) bool {
		if s := m.sent[r.Flag]; s != nil && s.Topic == keyedTopic && (endOf(r) > m.durableEnd || keyOf(r) == "") {
			return true // keptKey needs the record
		}
		return !m.has(r) || m.sent[r.Flag] == nil || m.sent[r.Flag].kind == recall || endOf(r) > m.keptEnd
	})
	if len(candidates) == 0 {
		return
	}
	target := pick(w, candidates...)
	w.say("erase #%d at %d in %s", target.Flag, target.PhysicalOffset, target.Topic)
	if w.oneIn(2) {
		w.arm(pick(w, alive, killed, powerCut))
	}
	match := func(r *record) bool {
		// A power cut may take the named copy, if only a kill has ended the store.
		return r.Flag == target.Flag && (r.PhysicalOffset == target.PhysicalOffset || endOf(target) > m.durableEnd)
	}
	for done := false; !done; w.revive() {
		p, err := erase.Prepare(w.ctx, w.disk, erase.Options{Match: match})
		if err == nil {
			err = p.Apply(w.ctx)
		}
		done = w.ok("erase", err) && w.healthy()
	}
	w.offsite.edited = true
	m.blank(target.Flag, w.keptKey(target))
	w.whole = false // a member is never erased
	w.checkFiles()
}

// keptKey reports whether erase has left the key of a compacted message. If not, no older value of that key may count again.
func (w *world) keptKey(r *record) bool {
	c, s := &w.model.keyed, w.model.sent[r.Flag]
	if s.Topic != keyedTopic || !c.on && !c.unsure {
		return false
	}
	now := w.storedShelf().rows[rowKey{queueOf(r), r.PhysicalOffset}].bytes
	if r.PhysicalOffset >= w.model.start {
		now = w.model.scan(w.disk.power, r.PhysicalOffset, endOf(r))[0].AppendTo(nil)
	}
	if keyOf(new(must(commitlog.Decode(now)))) == keyOf(r) {
		return true
	}
	if !c.unsure {
		*c = c.without(func(u update) bool { return u.Flag != r.Flag && u.QueueID == s.QueueID && keyOf(u.record) == keyOf(r) })
	}
	for i, u := range c.updates { // a round may have dropped it under its old key
		c.updates[i].optional = u.optional || u.Flag == r.Flag && len(u.Body) == 0
	}
	return false
}

// blank changes every copy of a message in the model.
func (m *model) blank(number int32, keepKey bool) {
	s := m.sent[number]
	s.erased = true
	s.Body, s.Properties, s.headers = []byte(stars(string(s.Body))), blankProperties(s.Properties, keepKey), nil
	all := slices.Clone(m.log)
	for _, u := range m.keyed.updates {
		if u.orphan {
			all = append(all, u.record)
		}
	}
	lastError := m.erasedErrors(number) // marks and check points have them too
	blankError := func(b []byte) []byte {
		return lastError.ReplaceAllFunc(b, func(text []byte) []byte { return []byte(stars(string(text))) })
	}
	m.eachJob(func(j *job) { j.lastError = string(blankError([]byte(j.lastError))) })
	for _, r := range all {
		if r.Flag != number && !lastError.Match(r.Body) && !lastError.Match(r.Properties) {
			continue
		}
		stored, computed, signed := commitlog.PropertyCRC(r.AppendTo(nil))
		r.Body, r.Properties = blankError(r.Body), blankError(r.Properties)
		if r.Flag == number {
			r.Body, r.Properties = bytes.Repeat([]byte("*"), len(r.Body)), []byte(blankProperties(message.Properties(r.Properties), keepKey))
		}
		r.BodyCRC = message.CRC(r.Body)
		if signed && stored == computed {
			*r = must(commitlog.Decode(commitlog.AppendPropertyCRC(r.AppendTo(nil)[:int(r.Size)-commitlog.PropertyCRCSize])))
		}
	}
}

// erasedErrors matches the last errors that erasing a message takes: its own, and those of the jobs that show an earlier erasure.
func (m *model) erasedErrors(number int32) *regexp.Regexp {
	numbers := []string{strconv.Itoa(int(number))}
	for _, r := range m.stored() {
		if s := m.sent[r.Flag]; s != nil && s.erased && m.has(r) && (len(r.Body) > 0 || strings.Contains(keyOf(r), "*")) {
			numbers = append(numbers, strconv.Itoa(int(r.Flag)))
		}
	}
	return regexp.MustCompile(`#(` + strings.Join(numbers, "|") + `) at line \d+`)
}

func stars(text string) string { return strings.Repeat("*", len(text)) }

func blankProperties(p message.Properties, keepKey bool) message.Properties {
	items := strings.Split(string(p), "\x02")
	for i, item := range items {
		name, value, _ := strings.Cut(item, "\x01")
		for range message.Properties(item).Headers() {
			items[i] = stars(name) + "\x01" + stars(value)
		}
		if name == message.PropertyOrderKey {
			items[i] = name + "\x01" + stars(value)
		}
		if name == message.PropertyKeys && !keepKey {
			keys := strings.Split(value, " ")
			for k := range keys {
				keys[k] = stars(keys[k])
			}
			items[i] = name + "\x01" + strings.Join(keys, " ")
		}
	}
	return message.Properties(strings.Join(items, "\x02"))
}
