package meta

// Site is one broker's, or one group's, part of a topic.
type Site struct {
	Broker                        string
	ReadQueues, WriteQueues, Perm int32
	Endpoints                     []Endpoint // the master's first; empty without gRPC
}

// Endpoint is a broker's gRPC port.
type Endpoint struct {
	Host string
	Port uint16
	TLS  bool // it accepts TLS
}
