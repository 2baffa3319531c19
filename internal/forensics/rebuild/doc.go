// Package rebuild derives queues, index, transaction files, timer files and checkpoint from the commit log, and writes them
// to another directory. It saves its progress there, so that it can resume after a power cut. It never writes to the store.
package rebuild
