// Package core holds the rules of a broker, and knows no protocol.
//
// A front, such as package remote, handles a request in four steps:
//
//  1. [Core.Identify] turns a session and a signature into a [Caller].
//  2. Within [Core.Serve], the front decodes the request and calls one operation, such as [Sends.Send].
//  3. It encodes the result, or maps the kind of the refusal to a code.
//  4. [Caller.Answered] reports that code to the hook.
//
// Every operation begins by stating its rule: who may call it, and whether a follower serves it. A request that has passed no
// rule is refused, so neither a new operation nor a new front can be open by mistake.
package core
