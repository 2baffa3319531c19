package words

import "strconv"

// Count returns a text such as "1 error" or "2 errors".
func Count(n int64, noun string) string { return strconv.FormatInt(n, 10) + " " + Plural(n, noun) }

// Plural returns the form of a regular noun that follows the number n.
func Plural(n int64, noun string) string {
	switch last := len(noun) - 1; {
	case n == 1:
		return noun
	case last > 0 && noun[last-1:] == "ry":
		return noun[:last] + "ies"
	}
	return noun + "s"
}
