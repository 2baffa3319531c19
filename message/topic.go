package message

// ValidTopic reports whether a name may be a topic: letters, digits and % | - _ only. Such a name is also safe as a folder
// name. The length limit depends on the dialect. [EscapeName] makes a valid name of any string.
func ValidTopic(topic string) bool {
	for i := range len(topic) {
		if !inTopic[topic[i]] {
			return false
		}
	}
	return topic != ""
}

// inTopic marks the bytes that a topic may contain. Every put checks its topic, and a table is the quickest way.
var inTopic = func() (ok [256]bool) {
	for _, c := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%|-_" {
		ok[c] = true
	}
	return ok
}()
