package erase

import (
	"slices"
)

// fewTerms is the number of terms up to which a search for each is faster than an index.
const fewTerms = 16

// termIndex finds the terms in a text in one pass, so that a long list of keys does not cost one search for each key.
type termIndex struct {
	byText  map[string][]int // nil for a few terms
	lengths [256][]int       // of the terms that begin with a byte
	found   []int
}

func newTermIndex(terms []term) *termIndex {
	x := new(termIndex)
	if len(terms) <= fewTerms {
		for i := range terms {
			x.found = append(x.found, i)
		}
		return x
	}
	x.byText = map[string][]int{}
	for i, t := range terms {
		for _, text := range [...]string{string(t.text), string(t.inGBK)} {
			if text == "" {
				continue
			}
			x.byText[text] = append(x.byText[text], i)
			if !slices.Contains(x.lengths[text[0]], len(text)) {
				x.lengths[text[0]] = append(x.lengths[text[0]], len(text))
			}
		}
	}
	return x
}

// candidates returns the positions of the terms that one of the texts may contain. They are valid until the next call.
func (x *termIndex) candidates(texts ...[]byte) []int {
	if x.byText == nil {
		return x.found
	}
	x.found = x.found[:0]
	for _, text := range texts {
		for at, c := range text {
			for _, n := range x.lengths[c] {
				if at+n <= len(text) {
					x.found = append(x.found, x.byText[string(text[at:at+n])]...)
				}
			}
		}
	}
	slices.Sort(x.found)
	return slices.Compact(x.found)
}
