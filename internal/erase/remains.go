package erase

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/rocketstore/rocketstore/message"
)

// Lengths in bytes.
const (
	minTerm = 3
	minClue = 4
	maxClue = 32
)

// Terms returns the quoted texts that an expression asks for. It leaves out short ones, and those that may be negated.
func Terms(expression string) (terms []string) {
	tokens := regexp.MustCompile(`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`+"`[^`]*`"+`|!=|\w+|\S`).FindAllString(expression, -1)
	for i, token := range tokens {
		if token == "!" || token == "not" {
			break
		}
		if len(token) < minTerm+2 || !strings.ContainsAny(token[:1], "\"'`") || slices.Contains(tokens[max(0, i-1):min(len(tokens), i+2)], "!=") {
			continue
		}
		text := token[1 : len(token)-1]
		if plain, err := strconv.Unquote(`"` + text + `"`); err == nil && token[0] != '`' {
			text = plain
		}
		if !slices.Contains(terms, text) {
			terms = append(terms, text)
		}
	}
	return terms
}

// term is one of [Options.Terms].
type term struct {
	text   []byte
	erased bool // a chosen message loses it
	shared bool // a valid record keeps it as a whole word
	left   []Leftover
}

// noteLeftovers notes the terms in bytes that stay.
func (p *Plan) noteLeftovers(f *file, in *piece) {
	for i := range p.terms {
		t := &p.terms[i]
		at := bytes.Index(in.raw, t.text)
		if at < 0 {
			continue
		}
		t.shared = t.shared || in.condition == sound && in.mentions(t.text)
		k := len(t.left) - 1
		for k >= 0 && t.left[k].File != f.name {
			k--
		}
		if k < 0 {
			k, t.left = len(t.left), append(t.left, Leftover{File: f.name, Offset: int64(in.at + at), Term: i + 1})
		}
		t.left[k].Places++
	}
}

// noteErased notes the terms that a change removes.
func (p *Plan) noteErased(old, fresh *piece) {
	for i := range p.terms {
		t := &p.terms[i]
		t.erased = t.erased || bytes.Count(old.raw, t.text) > bytes.Count(fresh.raw, t.text) || bytes.Contains(plainBody(&old.rec), t.text) ||
			bytes.Contains(message.Lookup(old.rec.Properties, message.PropertyTags), t.text)
	}
}

// mentions reports whether a piece has a text as a whole word.
func (in *piece) mentions(text []byte) bool {
	return bytes.Contains(in.raw, text) && (hasWord(in.raw, text) || hasWord(in.rec.Body, text) || hasWord(in.rec.Topic, text))
}

// hasWord reports whether b has a text that no letter or digit continues.
func hasWord(b, text []byte) bool {
	for at := 0; ; at++ {
		i := bytes.Index(b[at:], text)
		if i < 0 {
			return false
		}
		if at += i; isWord(b, at, at+len(text)) {
			return true
		}
	}
}

func isWord(b []byte, from, to int) bool {
	letter := func(i int) bool {
		return i >= 0 && i < len(b) && b[i] < unicode.MaxASCII && (unicode.IsLetter(rune(b[i])) || unicode.IsDigit(rune(b[i])))
	}
	return (!letter(from-1) || !letter(from)) && (!letter(to-1) || !letter(to))
}

// clues holds short parts of the chosen records, by length. A scrap with one of them may be the rest of such a record. The
// value says whether the part must be a whole word.
type clues [maxClue + 1]map[string]bool

func (c *clues) add(text []byte, word bool) {
	if len(text) > maxClue {
		text, word = text[len(text)-maxClue:], false
	}
	if len(bytes.Trim(text, "\x00"+string(filler))) < minClue {
		return
	}
	if c[len(text)] == nil {
		c[len(text)] = map[string]bool{}
	}
	c[len(text)][string(text)] = word
}

// learn adds the clues to the message m.
func (c *clues) learn(m *record) {
	c.add(m.Body, false)
	c.add(m.Body[:min(len(m.Body), maxClue)], false)
	c.add(message.Lookup(m.Properties, message.PropertyUniqueKey), true)
	for key := range words(keysOf(m)) {
		c.add(key, true)
	}
}

func (c *clues) foundIn(b []byte) bool {
	for n, texts := range c {
		for at := 0; texts != nil && at+n <= len(b); at++ {
			if word, ok := texts[string(b[at:at+n])]; ok && (!word || isWord(b, at, at+n)) {
				return true
			}
		}
	}
	return false
}

// chooseRemains selects a damaged record or a scrap, to which no expression can be applied, by what it contains.
func (p *Plan) chooseRemains(in *piece) bool {
	chosen := slices.ContainsFunc(p.terms, func(t term) bool { return !t.shared && in.mentions(t.text) })
	if in.condition == scrap {
		chosen = chosen || p.clues.foundIn(in.raw)
	} else if id := p.identify(in, &in.rec); !chosen && len(in.rec.Body) > 0 && isTorn(&in.rec) {
		chosen = slices.ContainsFunc(p.chosen.byHandle[^uint64(id.Born)], func(m *identity) bool { return m.BodyCRC == id.BodyCRC })
	}
	if chosen {
		p.journal.Pieces[p.hash(in.raw)] = true
	}
	return p.isChosenRemains(in)
}

// isTorn reports whether a damaged record has lost its end.
func isTorn(r *record) bool { return len(r.Properties) == 0 || r.Properties[len(r.Properties)-1] == 0 }

func (p *Plan) isChosenRemains(in *piece) bool {
	return in.condition != sound && p.journal.Pieces[p.hash(in.raw)]
}
