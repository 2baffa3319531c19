package remoting

import "sync"

// Limits of the refusals that one connection logs. The first keeps one failing request from hiding all others.
const (
	maxReasons        = 8 // for one pair of request code and response code
	maxLoggedRefusals = 128
)

// LogRefusal logs that resp refuses req, once for each connection and kind. Clients repeat a refused request without
// end. A kind is the request code, the response code and the remark without its numbers.
func (c *Conn) LogRefusal(req, resp *Command) {
	first, full := c.refusals.add(refusalKind{req.Code, resp.Code, hashWords(resp.Remark)})
	if first {
		c.opts.Logger.Warn("request refused", "code", req.Code, "response", resp.Code, "peer", c.RemoteAddr(), "err", resp.Remark)
	}
	if full {
		c.opts.Logger.Warn("further refusals on this connection are not logged", "peer", c.RemoteAddr())
	}
}

type refusalKind struct {
	request, response int32
	reason            uint32
}

// refusals holds the kinds that a connection has logged.
type refusals struct {
	mu    sync.Mutex
	kinds []refusalKind
}

// add reports whether it stored a new kind, and whether that kind filled the table.
func (r *refusals) add(kind refusalKind) (first, full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reasons := 0
	for _, k := range r.kinds {
		if k == kind {
			return false, false
		}
		if k.request == kind.request && k.response == kind.response {
			reasons++
		}
	}
	if reasons == maxReasons || len(r.kinds) == maxLoggedRefusals {
		return false, false
	}
	r.kinds = append(r.kinds, kind)
	return true, len(r.kinds) == maxLoggedRefusals
}

// hashWords hashes a text without its digits, because offsets and sizes differ with each request.
func hashWords(text string) (hash uint32) {
	for _, r := range text {
		if r < '0' || r > '9' {
			hash = 31*hash + uint32(r)
		}
	}
	return hash
}
