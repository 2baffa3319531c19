package producer

import (
	"github.com/rocketstore/rocketstore/internal/client"
)

// Client is one client instance: one id, one connection to each broker. Producers and consumers of different groups may share it.
type Client client.Client

// NewClient returns a client instance to share. Its owner closes it, after the producers and consumers that use it.
func NewClient(o *ClientOptions) (*Client, error) {
	c, err := client.New(o)
	return (*Client)(c), err
}

// Close ends the connections. A second call does nothing.
func (c *Client) Close() { (*client.Client)(c).Close() }

// Client returns the producer's client instance.
func (p *Producer) Client() *Client { return (*Client)(p.client) }

// member is the producer as its client instance sees it. It keeps the methods for requests from brokers out of the public API.
type member struct{ *Producer }
