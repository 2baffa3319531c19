package browser

import (
	"html/template"
	"net/http"
	"regexp"
	"time"

	"github.com/rocketstore/rocketstore/internal/tool/page"
)

// zoneCookie holds the name of the time zone that the user has chosen. The script sets it. The server's own zone would not do,
// because the user may sit at the far end of a tunnel.
const zoneCookie = "rocketstore-zone"

// zoneOf returns the zone in which a request's times are shown and read. If it cannot load the chosen one, it returns UTC and
// that name.
func zoneOf(r *http.Request) (zone *time.Location, unknown string) {
	c, err := r.Cookie(zoneCookie)
	if err != nil {
		return time.UTC, ""
	}
	zone, err = time.LoadLocation(c.Value)
	if err != nil || zone == time.Local { // "Local" names no place
		return time.UTC, c.Value
	}
	return zone, ""
}

// pagesIn returns the templates that show times in a zone.
func (s *Server) pagesIn(zone *time.Location) (*template.Template, error) {
	if zone == time.UTC {
		return s.pages, nil
	}
	t, err := s.unused.Clone()
	if err != nil {
		return nil, err
	}
	return t.Funcs(template.FuncMap{
		"time":  func(ms int64) string { return page.Clock(ms, zone) },
		"times": func(text string) string { return moveTimes(text, zone) },
	}), nil
}

// timeInText matches a time as forensics writes it into a sentence: in UTC, and before the same time as a number.
var timeInText = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z \(`)

// moveTimes rewrites the times in a sentence for a zone.
func moveTimes(text string, zone *time.Location) string {
	return timeInText.ReplaceAllStringFunc(text, func(found string) string {
		t, err := time.Parse(time.RFC3339+" (", found)
		if err != nil {
			return found
		}
		return page.Clock(t.UnixMilli(), zone) + " ("
	})
}
