package route

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// standardSince is the version ordinal (4.9.4) from which Java clients ask for standard JSON.
const standardSince = 401

// Form describes the JSON that a peer understands. The zero value is standard JSON.
type Form struct {
	// BareKeys omits the quotes of integer keys and adds topicSynFlag, the name that peers before 4.9 know.
	BareKeys bool
}

// FormFor returns the form for a peer's version ordinal and its field acceptStandardJsonOnly.
func FormFor(version int32, standardOnly bool) Form {
	return Form{BareKeys: version < standardSince && !standardOnly}
}

// appendTexts appends an array of strings.
func appendTexts(b []byte, texts []string) []byte {
	return fastjson.AppendArray(b, texts, fastjson.AppendString)
}

// AppendMap appends a map as an object, sorted by key.
func AppendMap[T any](b []byte, m map[string]T, value func(b []byte, v T) []byte) []byte {
	o := fastjson.OpenObject(b)
	for _, k := range slices.Sorted(maps.Keys(m)) {
		o.B = value(o.Key(k), m[k])
	}
	return o.Close()
}

// readTexts reads an array of strings.
func readTexts(r *fastjson.Reader) (texts []string) {
	r.Array(func() { texts = append(texts, r.Clone()) })
	return texts
}
