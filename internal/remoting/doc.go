// Package remoting implements RocketMQ's wire protocol: frames, the two header codecs, connections that carry requests of
// both sides, a server, a client with one connection for each address, TLS and the ACL signature. It works with Java peers
// of the lines 3.1, 3.2, 4.9 and 5.3 and with the Go client; testdata/wire has captured frames of all of them.
//
// A frame, all integers big-endian:
//
//	offset  size  field
//	0       4     L, the number of bytes that follow
//	4       1     header codec: 0 JSON, 1 ROCKETMQ binary
//	5       3     length of the header
//	8       …     header
//	…       …     body, the rest of L
//
// The JSON header is an object with the members code, language, version, opaque, flag (bit 0 response, bit 1 oneway),
// remark and extFields (an object of strings). The binary header is
//
//	size  field
//	2     code
//	1     language
//	2     version
//	4     opaque
//	4     flag
//	4+n   length and text of the remark, n = 0 for none
//	4+m   length of the ext fields, then until m bytes are used: 2+key length, key, 4+value length, value
//
// The codec byte of each frame says how to decode it. A response uses the codec of its request, because a 3.x peer knows
// only JSON.
//
// # Connections
//
// A [Conn] has one goroutine that reads and one that writes. A message is encoded into the connection's buffer before the
// call returns, so the caller may reuse the body. Frames are sent in the order of these calls. Incoming requests go to a
// [Handler], either in order on the reading goroutine or each on a goroutine of its own. For handlers on the reading
// goroutine, the answers to all requests from one read are sent in one write, and if such a handler takes long, another
// goroutine continues to read ([Place]). A server can also handle the requests of one read in one call ([Bursts]), and send a
// body without a copy ([Conn.RespondFrom]).
//
// A connection is closed if nothing was sent or received during the idle time, if a frame does not end in time, if the peer
// does not read its answers, and at the first byte that cannot be part of a frame. The memory of a connection is limited: a
// frame's length is not allocated before its bytes arrive.
package remoting
