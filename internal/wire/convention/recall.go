package convention

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// RecallHandle lets a client take back a timed message (RECALL_MESSAGE). Its text is the URL-safe base64 of
//
//	v1 TOPIC BROKER TIME KEY
type RecallHandle struct {
	Topic, Broker string
	Time          int64  // the message's TIMER_OUT_MS + 1, in Unix ms
	Key           string // the message's UNIQ_KEY
}

// String returns the text that a client receives.
func (h RecallHandle) String() string {
	return base64.URLEncoding.EncodeToString([]byte("v1 " + h.Topic + " " + h.Broker + " " + strconv.FormatInt(h.Time, 10) + " " + h.Key))
}

// ParseRecallHandle decodes the text of a handle, with or without padding.
func ParseRecallHandle(text string) (RecallHandle, error) {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	if words := strings.SplitN(string(b), " ", 5); err == nil && len(words) == 5 && words[0] == "v1" && words[4] != "" {
		if at, err := strconv.ParseInt(words[3], 10, 64); err == nil {
			return RecallHandle{Topic: words[1], Broker: words[2], Time: at, Key: words[4]}, nil
		}
	}
	return RecallHandle{}, fmt.Errorf("recall handle is invalid: %.80q, want the recallHandle of a timed send", text)
}
