package remoting

import "errors"

// Fields of our broker's response to a heartbeat. They hold only for that connection, because the next one may reach another
// broker. RocketMQ's clients ignore them.
const (
	// FieldTakesBinary asks for binary headers, which are cheaper than JSON.
	FieldTakesBinary = "takesBinary"
	// FieldTakesSpread announces the request SendSpreadBatch.
	FieldTakesSpread = "takesSpread"
)

// ErrUnannounced means that a request was not sent, because the peer has not announced it on this connection.
var ErrUnannounced = errors.New("the broker has not announced this request")

// recordExtensions reads the response to a heartbeat.
func (c *Conn) recordExtensions(resp *Command) {
	c.takesBinary.Store(resp.Fields.Get(FieldTakesBinary) != "")
	c.takesSpread.Store(resp.Fields.Get(FieldTakesSpread) != "")
}

// adapt fits a request to what the peer has announced.
func (c *Conn) adapt(req *Command) error {
	if req.Code == SendSpreadBatch && !c.takesSpread.Load() {
		return c.notSent(req, ErrUnannounced)
	}
	if c.takesBinary.Load() {
		req.Codec = Binary
	}
	return nil
}

// TakesSpread reports whether the broker at addr has announced SendSpreadBatch on the current connection.
func (c *Client) TakesSpread(addr string) bool {
	conn := c.current(addr)
	return conn != nil && conn.takesSpread.Load()
}
