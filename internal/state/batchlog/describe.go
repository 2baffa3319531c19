package batchlog

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Describe returns the content of a head or a trailer for people, and "" for any other record. The text holds users' ids as they
// are, so the caller must escape it.
func Describe(r *commitlog.Record) string {
	if span, ok := Begin(r); ok {
		return fmt.Sprintf("head: %d records of %d bytes follow", span.Records, span.Missing)
	}
	if !IsTrailer(r) {
		return ""
	}
	trailer, err := DecodeTrailer(r.Body)
	if err != nil {
		return err.Error()
	}
	var parts []string
	for _, o := range trailer.Offsets {
		if o.Offset < 0 {
			parts = append(parts, fmt.Sprintf("group %s forgets %s/%d", o.Group, o.Topic, o.QueueID))
			continue
		}
		parts = append(parts, fmt.Sprintf("group %s reads %s/%d from %d", o.Group, o.Topic, o.QueueID, o.Offset))
	}
	for _, id := range trailer.IDs {
		parts = append(parts, `id "`+id+`"`)
	}
	return "note: " + strings.Join(parts, ", ")
}
