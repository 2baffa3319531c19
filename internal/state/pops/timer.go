package pops

import (
	"strconv"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// TimerProperties returns the names and values of the properties with which a record waits in the timer for its revive queue.
func TimerProperties(r *revive.Record, to names.Queue) [12]string {
	due := max(1, r.Due())
	return [...]string{
		message.PropertyTags, r.Tag(), message.PropertyUniqueKey, r.UniqueKey(),
		message.PropertyTimerDeliverMillis, strconv.FormatInt(due, 10), timerindex.PropertyOut, strconv.FormatInt(timerindex.OutOf(due), 10),
		message.PropertyRealTopic, to.Topic, message.PropertyRealQueueID, strconv.Itoa(int(to.ID)),
	}
}
