package messaging

import (
	"errors"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// statusOK is shared by all responses, so it must not be changed.
var statusOK = &pb.Status{Code: pb.Code_OK, Message: "OK"}

// outcome is the result of a call, as the client and the hook see it.
type outcome struct {
	status pb.Code
	hook   int32 // a response code of the remoting protocol
}

// outcomes gives the codes for each kind of refusal.
var outcomes = [refusal.Kinds]outcome{
	refusal.None:              {pb.Code_INTERNAL_SERVER_ERROR, remoting.SystemError},
	refusal.Invalid:           {pb.Code_BAD_REQUEST, remoting.SystemError},
	refusal.BadName:           {pb.Code_ILLEGAL_TOPIC, remoting.InvalidParameter},
	refusal.BadFilter:         {pb.Code_ILLEGAL_FILTER_EXPRESSION, remoting.SubscriptionParseFailed},
	refusal.IllegalMessage:    {pb.Code_BAD_REQUEST, remoting.MessageIllegal},
	refusal.WrongType:         {pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, remoting.MessageIllegal},
	refusal.NoTransaction:     {pb.Code_INVALID_TRANSACTION_ID, remoting.SystemError},
	refusal.IllegalOperation:  {pb.Code_BAD_REQUEST, remoting.IllegalOperation},
	refusal.Unidentified:      {pb.Code_BAD_REQUEST, remoting.SystemError},
	refusal.Expired:           {pb.Code_INVALID_RECEIPT_HANDLE, remoting.NoMessage},
	refusal.NoMessage:         {pb.Code_INVALID_RECEIPT_HANDLE, remoting.NoMessage},
	refusal.NoTopic:           {pb.Code_TOPIC_NOT_FOUND, remoting.TopicNotExist},
	refusal.NoGroup:           {pb.Code_CONSUMER_GROUP_NOT_FOUND, remoting.SubscriptionGroupNotExist},
	refusal.NoSubscription:    {pb.Code_NOT_FOUND, remoting.SubscriptionNotExist},
	refusal.StaleSubscription: {pb.Code_PRECONDITION_FAILED, remoting.SubscriptionNotLatest},
	refusal.Offline:           {pb.Code_NOT_FOUND, remoting.ConsumerNotOnline},
	refusal.Denied:            {pb.Code_UNAUTHORIZED, remoting.SystemError},
	refusal.Vetoed:            {pb.Code_FORBIDDEN, remoting.NoPermission},
	refusal.Forbidden:         {pb.Code_FORBIDDEN, remoting.NoPermission},
	refusal.Busy:              {pb.Code_TOO_MANY_REQUESTS, remoting.SystemBusy},
	refusal.Unavailable:       {pb.Code_INTERNAL_SERVER_ERROR, remoting.ServiceNotAvailable},
	refusal.Follower:          {pb.Code_INTERNAL_SERVER_ERROR, remoting.ServiceNotAvailable},
	refusal.Deposed:           {pb.Code_INTERNAL_SERVER_ERROR, remoting.ServiceNotAvailable},
}

// statusError is an error for which the protocol has a code of its own.
type statusError struct {
	outcome
	text string
}

func (e *statusError) Error() string { return e.text }

// refuse returns an error that the client gets with the given code.
func refuse(code pb.Code, format string, args ...any) error {
	return &statusError{outcome{code, remoting.InvalidParameter}, words.ShortSprintf(format, args...)}
}

// codesOf returns the codes for an error, which may be nil.
func codesOf(err error) outcome {
	if err == nil {
		return outcome{pb.Code_OK, remoting.Success}
	}
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.outcome
	}
	if errors.Is(err, rocketstore.ErrClosed) {
		return outcomes[refusal.Unavailable]
	}
	return outcomes[refusal.KindOf(err)]
}

// statusOf returns the status for an error, or statusOK for nil.
func statusOf(err error) *pb.Status {
	if err == nil {
		return statusOK
	}
	return &pb.Status{Code: codesOf(err).status, Message: validText(words.ShortText(err.Error()))}
}

// validText replaces invalid UTF-8, which protobuf refuses to encode.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// statusOfAll returns the status of a batch: that of its entries if their codes agree. There must be an entry.
func statusOfAll[E interface{ GetStatus() *pb.Status }](entries []E) *pb.Status {
	first := entries[0].GetStatus()
	for _, e := range entries[1:] {
		if e.GetStatus().Code != first.Code {
			return &pb.Status{Code: pb.Code_MULTIPLE_RESULTS, Message: "the results differ: see the status of each entry"}
		}
	}
	if first == statusOK {
		return first
	}
	return &pb.Status{Code: first.Code, Message: first.Code.String() + ": " + first.Message} // the proxy's text is that name
}
