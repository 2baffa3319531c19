package namesrv

// event is what happened to a broker.
type event int

const (
	brokerRegistered event = iota // its first report
	brokerUnregistered
	brokerLost    // the connection of its latest report ended
	brokerExpired // it did not report in time
)

// report logs and counts a change of the known brokers.
func (s *Server) report(e event, who identity) {
	text := [...]string{brokerRegistered: "registered", brokerUnregistered: "unregistered", brokerLost: "connection lost", brokerExpired: "expired"}[e]
	s.opts.Logger.Info("broker "+text, "cluster", who.cluster, "broker", who.name, "id", who.id, "addr", who.addr)
	s.figures.events[e].Add(1)
}
