package agreement

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

// Facts holds answers by name. The first word of a name is its question, as in "messages Orders/0".
type Facts map[string]string

// says is the only fact about a cut that a way has refused, or has announced as a loss.
const says = "says"

// String returns one line for each fact.
func (f Facts) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f)) {
		fmt.Fprintf(&b, "%s: %s\n", name, f[name])
	}
	return b.String()
}

// AsWanted returns what other ways must find if one way has found f. No contradiction is wanted, and a refusal may have any words.
func (f Facts) AsWanted() Facts {
	if _, gone := f[says]; gone {
		return Facts{says: ""}
	}
	want := maps.Clone(f)
	maps.DeleteFunc(want, func(name, _ string) bool { return strings.HasPrefix(name, "wrong ") })
	return want
}

// Differences returns one line for each fact of a way that is not as wanted, or "".
func (w *Way) Differences(want, got Facts) string {
	if word, gone := want[says]; gone {
		if got[says] != "" && strings.Contains(got[says], word) {
			return ""
		}
		return fmt.Sprintf("want a refusal or a warning with %q, got\n%v", word, got)
	}
	both := Facts{}
	maps.Copy(both, want)
	maps.Copy(both, got)
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if w.answers(name) && want[name] != got[name] {
			fmt.Fprintf(&b, "%s: want %q, got %q\n", name, apart(want[name], got[name]), apart(got[name], want[name]))
		}
	}
	return b.String()
}

// apart shortens a long list to the words that another one lacks.
func apart(list, other string) string {
	const longest = 60
	if len(list) <= longest || len(other) == 0 {
		return list
	}
	words := strings.Fields(list)
	for word := range strings.FieldsSeq(other) {
		if i := slices.Index(words, word); i >= 0 {
			words = slices.Delete(words, i, i+1)
		}
	}
	if len(words) == 0 && len(list) == len(other) { // only the order differs
		return list
	}
	return strings.Join(append(words, "…"), " ")
}

// answers reports whether a way knows the fact with a name.
func (w *Way) answers(name string) bool {
	question, _, _ := strings.Cut(name, " ")
	return (w.only == "" || slices.Contains(strings.Fields(w.only), question)) && !slices.Contains(strings.Fields(w.without), question)
}

func (f Facts) setCount(name string, n int64) {
	if n != 0 {
		f[name] = strconv.FormatInt(n, 10)
	}
}

func (f Facts) setList(name string, words []string) {
	if len(words) > 0 {
		f[name] = strings.Join(words, " ")
	}
}

// setSorted is setList for words whose order is not promised.
func (f Facts) setSorted(name string, words []string) {
	f.setList(name, slices.Sorted(slices.Values(words)))
}

// label names a message in a fact. The simulation numbers its messages in their flags; a case gives them short bodies.
func label(flag int32, properties, body []byte) string {
	if flag != 0 {
		return fmt.Sprintf("#%d.%x", flag, message.CRC(body)%256)
	}
	if key := message.Lookup(properties, message.PropertyKeys); key != nil {
		return string(key) + "=" + string(body)
	}
	return string(body)
}
