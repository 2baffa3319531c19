package erase

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/encoding/simplifiedchinese"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

const minTerm = 3 // bytes

// Terms returns the quoted texts that an expression asks for. It leaves out short ones, and those that may be negated.
// It adds those of the other texts that are long enough.
func Terms(expression string, others ...string) (terms []string) {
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
	for _, text := range others {
		if len(text) >= minTerm {
			terms = append(terms, text)
		}
	}
	return terms
}

// InWords reports whether an expression may find a text inside a longer word.
func InWords(expression string) bool {
	return regexp.MustCompile(`\b(contains|startsWith|endsWith|matches|hasPrefix|hasSuffix|indexOf)\b`).MatchString(expression)
}

// term is one of [Options.Terms].
type term struct {
	text   []byte
	inGBK  []byte // nil unless it differs; such bytes can be valid UTF-8, and then nothing else warns of them
	erased bool   // a chosen message loses it
	names  bool   // it is in a topic or an id of a chosen message, which stay
	shared bool   // a valid record keeps it as a whole word
	left   []Leftover
}

func newTerm(text string) term {
	t := term{text: []byte(text)}
	if b, err := simplifiedchinese.GBK.NewEncoder().Bytes(t.text); err == nil && !bytes.Equal(b, t.text) {
		t.inGBK = b
	}
	return t
}

func (t *term) isIn(text []byte) bool {
	return bytes.Contains(text, t.text) || t.inGBK != nil && bytes.Contains(text, t.inGBK)
}

// textOf returns the decoded body of a piece, for a search of the terms. It is valid until the next call.
func (p *Plan) textOf(in *piece) []byte {
	if len(p.terms) == 0 || in.condition == scrap {
		return nil
	}
	decoded, _ := p.bodies.Decode(&in.rec) // it returns as much as it could decode
	switch {
	case decoded.Text != nil:
		return decoded.Text
	case decoded.Plain != nil:
		return decoded.Plain
	}
	return read.SentBody(&in.rec)
}

// trackLeftovers records the terms in bytes that stay.
func (p *Plan) trackLeftovers(f *file, in *piece) {
	text := p.textOf(in)
	for _, i := range p.termIndex.candidates(in.raw, text) {
		t := &p.terms[i]
		at := bytes.Index(in.raw, t.text)
		if at < 0 && !t.isIn(text) {
			continue
		}
		if !t.shared && in.condition == sound {
			t.shared = in.mentions(t.text)
		}
		part := p.partWith(t, f, in, text)
		if part == "" {
			continue
		}
		k := len(t.left) - 1
		for k >= 0 && (t.left[k].File != f.name || t.left[k].In != part) {
			k--
		}
		if k < 0 {
			k = len(t.left)
			t.left = append(t.left, Leftover{File: f.name, Offset: int64(in.at + max(0, at)), Term: i + 1, In: part})
		}
		t.left[k].Places++
	}
}

// partWith names the part of a piece that keeps a term. text is its decoded body. The result is "" if the term is only a part of
// another word, or of the header's numbers.
func (p *Plan) partWith(t *term, f *file, in *piece, text []byte) string {
	r := &in.rec
	has := func(b []byte) bool {
		if p.opts.InWords {
			return t.isIn(b)
		}
		return hasWord(b, t.text) || t.inGBK != nil && bytes.Contains(b, t.inGBK)
	}
	switch {
	case in.condition == scrap && strings.Contains(f.name, ".json") && !has(in.raw):
		return ""
	case in.condition != sound && f.raw:
		return "damaged bytes"
	case in.condition != sound:
		return "the file's content"
	case string(r.Topic) == names.CatalogTopic && t.isIn(r.Body): // its lengths may look like letters
		return "a value or its name"
	case string(r.Topic) == names.BatchTopic && t.isIn(r.Body):
		return "the id or the offsets of an atomic batch"
	case has(lastErrorOf(r)), has(message.Lookup(r.Properties, reserved.LastError)):
		return "a job's last error"
	case has(message.Lookup(r.Properties, message.PropertyTags)):
		return "a tag"
	case has(keysOf(r)):
		return "a key"
	case has(r.Properties):
		return "a property"
	case has(r.Topic):
		return "a topic's name"
	case has(text), has(r.Body), r.SysFlag.Has(message.FlagNeedUnwrap) && t.isIn(read.SentBody(r)):
		return "a body"
	}
	return ""
}

// trackErased records what the change of a chosen message does to the terms.
func (p *Plan) trackErased(old, fresh *piece) {
	text, tag := bytes.Clone(p.textOf(old)), message.Lookup(old.rec.Properties, message.PropertyTags)
	freshText := p.textOf(fresh)
	for _, i := range p.termIndex.candidates(old.raw, text) {
		t := &p.terms[i]
		lost := func(before, after []byte) bool { return bytes.Count(before, t.text) > bytes.Count(after, t.text) }
		t.erased = t.erased || lost(old.raw, fresh.raw) || lost(text, freshText) || t.isIn(tag)
		t.names = t.names || t.isIn(fresh.rec.Topic)
		for _, name := range [...]string{message.PropertyUniqueKey, message.PropertyRealTopic, message.PropertyRetryTopic, property.OriginMessageID} {
			t.names = t.names || t.isIn(message.Lookup(fresh.rec.Properties, name))
		}
	}
}

// reportLeftovers lists where the terms stay. It leaves out those that only name a topic or an id.
func (p *Plan) reportLeftovers() {
	for _, t := range p.terms {
		onlyNames := !t.erased && (t.names || p.topics[string(t.text)])
		if !onlyNames {
			p.Leftovers = append(p.Leftovers, t.left...)
		}
	}
	if p.opts.Match == nil { // this run does not know the terms
		p.Leftovers = append(p.Leftovers, p.journal.Leftovers...)
	}
	p.journal.Leftovers = p.Leftovers
}

// mentions reports whether a piece has a text as a whole word.
func (in *piece) mentions(text []byte) bool {
	if !bytes.Contains(in.raw, text) {
		return false
	}
	return hasWord(in.raw, text) || hasWord(in.rec.Body, text) || hasWord(in.rec.Topic, text)
}

// hasWord reports whether b has a text that no letter or digit continues.
func hasWord(b, text []byte) bool {
	for at := 0; ; at++ {
		i := bytes.Index(b[at:], text)
		if i < 0 {
			return false
		}
		at += i
		if isWord(b, at, at+len(text)) {
			return true
		}
	}
}

func isWord(b []byte, from, to int) bool {
	letter := func(i int) bool {
		if i < 0 || i >= len(b) {
			return false
		}
		return b[i] < unicode.MaxASCII && (unicode.IsLetter(rune(b[i])) || unicode.IsDigit(rune(b[i])))
	}
	insideWord := func(i int) bool { return letter(i-1) && letter(i) }
	return !insideWord(from) && !insideWord(to)
}

// chooseRemains selects a damaged record or a scrap, to which no expression can be applied, by what it contains.
// It selects a record with a last error by its job.
func (p *Plan) chooseRemains(in *piece) bool {
	if in.condition == sound {
		return p.concernsErasedJob(&in.rec)
	}
	chosen := slices.ContainsFunc(p.termIndex.candidates(in.raw), func(i int) bool { return !p.terms[i].shared && in.mentions(p.terms[i].text) })
	if in.condition == scrap {
		chosen = chosen || p.clues.foundIn(in.raw)
	} else {
		id := p.identify(in, &in.rec)
		if !chosen && len(in.rec.Body) > 0 && isTorn(&in.rec) {
			chosen = slices.ContainsFunc(p.chosen.byHandle[^uint64(id.Born)], func(m *identity) bool { return m.BodyCRC == id.BodyCRC })
		}
	}
	if chosen {
		p.journal.Pieces[p.hash(in.raw)] = true
	}
	return p.isChosenRemains(in)
}

// isTorn reports whether a damaged record has lost its end.
func isTorn(r *record) bool {
	return r.Seal != commitlog.Sealed && (len(r.Properties) == 0 || r.Properties[len(r.Properties)-1] == 0)
}

func (p *Plan) isChosenRemains(in *piece) bool {
	return in.condition != sound && p.journal.Pieces[p.hash(in.raw)]
}
