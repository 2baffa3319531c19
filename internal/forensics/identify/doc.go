// Package identify summarizes a store: which line of RocketMQ wrote it, and how much its log, queues and index hold.
package identify
