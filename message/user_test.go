package message_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

func TestTheSystemsPropertyNamesAreThoseOfTheOriginal(t *testing.T) {
	names := message.SystemProperties()
	require.True(t, slices.IsSorted(names))
	require.Equal(t, names, slices.Compact(slices.Clone(names)))
	for _, name := range []string{
		"KEYS", "TAGS", "WAIT", "DELAY", "RETRY_TOPIC", "REAL_TOPIC", "REAL_QID", "TRAN_MSG", "PGROUP", "MIN_OFFSET", "MAX_OFFSET",
		"BUYER_ID", "ORIGIN_MESSAGE_ID", "TRANSFER_FLAG", "CORRECTION_FLAG", "MQ2_FLAG", "RECONSUME_TIME", "MSG_REGION", "TRACE_ON",
		"UNIQ_KEY", "MAX_RECONSUME_TIMES", "CONSUME_START_TIME", "TRAN_PREPARED_QUEUE_OFFSET", "TRANSACTION_CHECK_TIMES",
		"CHECK_IMMUNITY_TIME_IN_SECONDS", "INSTANCE_ID", "CORRELATION_ID", "REPLY_TO_CLIENT", "TTL", "ARRIVE_TIME", "PUSH_REPLY_TIME",
		"CLUSTER", "MSG_TYPE",
	} {
		require.Contains(t, names, name)
		var m message.Message
		require.ErrorIs(t, m.SetProperty(name, "x"), message.ErrReserved)
	}
}

func TestSettersKeepWhatTheyAreGiven(t *testing.T) {
	m := message.Message{Topic: "T", Flag: -7, Body: []byte{0, 1, 2, 255}}
	require.Empty(t, m.Property("none"))
	require.True(t, m.Waits())
	require.NoError(t, m.SetTag("A"))
	require.NoError(t, m.SetKeys("k1", "k2"))
	require.NoError(t, m.SetProperty("mine", "v w"))
	m.SetDelayLevel(3)
	m.SetWait(false)
	require.Equal(t, map[string]string{"TAGS": "A", "KEYS": "k1 k2", "mine": "v w", "DELAY": "3", "WAIT": "false"}, m.Properties.Map())
	require.Equal(t, []string{"k1", "k2"}, m.Keys())
	require.Equal(t, 3, m.DelayLevel())
	require.False(t, m.Waits())
	require.NoError(t, m.SetTag(""))
	require.NoError(t, m.SetKeys())
	m.SetDelayLevel(0)
	require.Equal(t, map[string]string{"mine": "v w", "WAIT": "false"}, m.Properties.Map())
	require.Zero(t, m.DelayLevel())
	for _, bad := range []string{"a\x01b", "a\x02b", ""} {
		require.ErrorIs(t, m.SetProperty("mine", bad), message.ErrProperty)
		require.ErrorIs(t, m.SetProperty(bad, "v"), message.ErrProperty)
	}
	require.ErrorIs(t, m.SetKeys("a b"), message.ErrProperty)
	require.Empty(t, m.TransactionID())
	for _, pairs := range [][]string{{"TRAN_MSG", "true", "UNIQ_KEY", "U"}, {"__transactionId__", "U"}} {
		var err error
		m.Properties, err = message.NewProperties(pairs...)
		require.NoError(t, err)
		require.Equal(t, "U", m.TransactionID())
	}
}

func ExampleMessage_SetKeys() {
	m := message.Message{Topic: "orders", Body: []byte("paid")}
	if err := m.SetKeys("order-1", "customer-9"); err != nil {
		fmt.Println(err)
	}
	m.SetDelayLevel(2)
	fmt.Println(m.Keys(), m.DelayLevel())
	// Output: [order-1 customer-9] 2
}

func TestARefusedPropertyNamesItsCause(t *testing.T) {
	m := message.Message{Properties: "a\x01b\x02"}
	list := func(texts ...string) error {
		_, err := message.NewProperties(texts...)
		return err
	}
	for want, err := range map[string]error{
		`invalid key "order 7": it contains a space`:                m.SetKeys("first", "order 7"),
		`invalid key "": it is empty`:                               m.SetKeys("first", ""),
		`invalid key "a\x02": it contains the byte 0x02`:            m.SetKeys("first", "a\x02"),
		`invalid tag "a\x01": it contains the byte 0x01`:            m.SetTag("a\x01"),
		`invalid property name "": it is empty`:                     m.SetProperty("", "v"),
		`invalid property name "a\x01": it contains the byte 0x01`:  m.SetProperty("a\x01", "v"),
		`invalid value of property "mine": it is empty`:             m.SetProperty("mine", ""),
		`invalid value of property "x": it contains the byte 0x02`:  m.SetProperty("x", "a\x02"),
		`invalid value of property "b": it is empty`:                list("a", "1", "b", ""),
		`invalid property name "b\x02": it contains the byte 0x02`:  list("a", "1", "b\x02", "2"),
		`invalid property "b": it has no value; pass names and val`: list("a", "1", "b"),
	} {
		require.ErrorIs(t, err, message.ErrProperty, want)
		require.ErrorContains(t, err, want)
	}
	require.EqualValues(t, "a\x01b\x02", m.Properties)
}

func TestAReservedPropertyIsNamed(t *testing.T) {
	err := new(message.Message).SetProperty("DELAY", "3")
	require.ErrorIs(t, err, message.ErrReserved)
	require.ErrorContains(t, err, `"DELAY"`)
	require.ErrorContains(t, err, "SetHeader")
}

// An error that kept its arguments would move them to the heap, also in the calls that succeed.
func TestSettersAllocateOnlyTheNewList(t *testing.T) {
	text := []byte("order-7")
	for name, set := range map[string]func(){
		"SetKeys":       func() { _ = new(message.Message).SetKeys(string(text)) },
		"SetTag":        func() { _ = new(message.Message).SetTag(string(text)) },
		"Set":           func() { _, _ = message.Properties("").Set(string(text), string(text)) },
		"NewProperties": func() { _, _ = message.NewProperties(string(text), string(text)) },
	} {
		require.LessOrEqual(t, testing.AllocsPerRun(10, set), 1.0, name)
	}
}
