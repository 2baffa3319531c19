package saved

import "strings"

// Author names the store that has uploaded a state.
type Author struct {
	Store string // its identity
	Place string // for people: its host and directory, or its group
}

// Author returns the store that has uploaded the state. The states of v0.4.0 name none.
func (s *State) Author() (Author, bool) { return s.Writer, s.Writer.Store != "" }

// String returns the place, and enough of the identity to tell two stores apart.
func (a Author) String() string {
	const shown = 8
	text := "store " + a.Store[:min(len(a.Store), shown)]
	if a.Place == "" {
		return text
	}
	return text + " (" + a.Place + ")"
}

// encode returns at most limit bytes. A long place loses its end.
func (a Author) encode(limit int) string {
	if a.Store == "" {
		return ""
	}
	text := a.Store + " " + a.Place
	return text[:min(len(text), limit)]
}

func decodeAuthor(text string) Author {
	store, place, _ := strings.Cut(text, " ")
	if store == "" {
		return Author{}
	}
	return Author{store, place}
}
