package remoting

import "slices"

// Language is the sender's programming language, as its ordinal in Java's LanguageCode. A server must answer with [Java],
// because a 3.1 client cannot decode languages that its enum does not have.
type Language byte

// The languages. Old peers know those up to Other, later ones up to HTTP.
const (
	Java Language = iota
	CPP
	DotNet
	Python
	Delphi
	Erlang
	Ruby
	Other
	HTTP
	Go
	PHP
	OMS
	Rust
	NodeJS
)

func languageNames() [14]string {
	return [...]string{
		"JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG", "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS", "RUST", "NODE_JS",
	}
}

// String returns the name in the JSON header. An ordinal without a name is OTHER.
func (l Language) String() string {
	names := languageNames()
	if int(l) >= len(names) {
		l = Other
	}
	return names[l]
}

// parseLanguage is the inverse of String. An unknown name is Other.
func parseLanguage(name string) Language {
	names := languageNames()
	if i := slices.Index(names[:], name); i >= 0 {
		return Language(i)
	}
	return Other
}
