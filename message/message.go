package message

// Message is one message as a producer sends it or a consumer receives it.
type Message struct {
	Topic   string
	QueueID int32
	// Flag belongs to the producer; the store does not interpret it.
	Flag int32
	// SysFlag describes the body and the transaction. The store sets the host bits.
	SysFlag SysFlag
	// BornTimestamp is the producer's time, in milliseconds since 1970 UTC.
	BornTimestamp int64
	BornHost      Host
	// StoreHost is the broker's address, a part of the offset message id.
	StoreHost      Host
	ReconsumeTimes int32
	// PreparedTransactionOffset is the physical offset of the prepared message in a commit or rollback, otherwise 0.
	PreparedTransactionOffset int64
	// Body is the stored form: it is compressed if SysFlag says so.
	Body       []byte
	Properties Properties
}

// Tag returns the message's tag, or "" if it has none.
func (m *Message) Tag() string { return m.Property(PropertyTags) }
