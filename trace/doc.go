// Package trace reads and writes the message trace: the records that producers and consumers make about each message, in
// the text form that RocketMQ's clients send to a topic of its own.
//
//	for record, err := range trace.Decode(m.Body) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(record.Kind, record.Group, record.Success)
//	}
//
// A trace message is an ordinary message to RMQ_SYS_TRACE_TOPIC or to a topic of the user's. Its KEYS are the ids and keys
// of all messages that it describes. Its body is a sequence of records. Fields are separated by the byte 0x01, and each
// record ends with 0x02:
//
//	Pub             time region group topic id tags keys storeHost bodyLength cost type offsetID success [clientHost]
//	SubBefore       time region group requestID id retryTimes keys [clientHost]
//	SubAfter        requestID id cost success keys code [time group]
//	EndTransaction  time region group topic id tags keys storeHost type transactionID state fromCheck
//	Recall          time region group topic id success
//
// The first column is the record's first field. A missing text is written as the four letters null, as Java does. Times and
// costs are in milliseconds.
package trace
