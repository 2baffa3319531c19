// Package core holds the rules of a broker, and knows no protocol.
//
// A front decodes one protocol: package remote for remoting, and package messaging for gRPC. The core checks the rights and
// applies the rules, so they are the same for both. A front handles a request in four steps:
//
//  1. [Core.Identify] turns a session and a signature into a [Caller].
//  2. Within [Core.Serve], the front decodes the request and calls one operation, such as [Sends.Send].
//  3. It encodes the result, or maps the kind of the refusal to a code.
//  4. [Caller.Answered] reports that code to the hook.
//
// # Nothing is open by mistake
//
// Every operation begins by passing its rule to admit: who may call it, and whether a follower serves it. Serve refuses a
// request that has passed no rule. So an operation or a handler that forgets the check fails, instead of serving everybody.
//
// A front never gets the store, because it could then read messages without a rule. It reads the broker's status through
// a [View], which shows no message.
//
// # Adding a request
//
//  1. Write an operation here that begins with admit. The kinds of rules are in rule.go.
//  2. Write a handler in package remote that decodes the request, calls the operation and encodes its result.
//  3. Add a row for the request's code to the table in remote/routes.go.
//
// For gRPC, steps 2 and 3 are one method of messaging.Service.
//
// # Which RocketMQ the broker imitates
//
// RocketMQ 4.9.7 and 5.3.3 answer some requests differently, and clients and tools go by the version that a broker reports.
// The field ReportsAsV5 of the store's dialect chooses that version, and with it the answers. [View.Search] is an example.
package core
