package config

// Decode fills a table from the text of its file, or from a broker's response with the same JSON. After an error the
// table is empty.
func Decode(text []byte, t Table) error { return decodeTable(text, t) }
