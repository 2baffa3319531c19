// Package stat counts what uses the space in a store, and how far each consumer group lags.
package stat
