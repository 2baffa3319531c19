package timerindex

import (
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Describe says in one line what a done list holds. It returns "" for any other record.
func Describe(r *commitlog.Record) string {
	if string(r.Topic) != names.TimerDoneTopic {
		return ""
	}
	var n DoneList
	if err := n.Decode(r.Body); err != nil {
		return err.Error()
	}
	const shown = 8
	text := fmt.Sprint("note of finished timers: queue offsets ", n.Done[:min(len(n.Done), shown)])
	if len(n.Done) > shown {
		text += fmt.Sprintf(" and %d more", len(n.Done)-shown)
	}
	if n.Enqueued > 0 {
		text += fmt.Sprintf(", and those below %d that were due by %s", n.Enqueued, time.UnixMilli(n.ReadTime).UTC().Format(time.RFC3339))
	}
	return text
}
