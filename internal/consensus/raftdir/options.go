package raftdir

import (
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Options configure [Open] and [Create]. All fields must be set.
type Options struct {
	Path          string // of the folder: the store directory, joined with Name
	SegmentSize   int64  // bytes in one file of the log
	CachedEntries int    // how many of the newest entries stay in memory
	Commands      Commands
	Logger        hclog.Logger
	// Fail stops the member.
	Fail func(error)
	// Explain adds advice for the operator to an error about damage that is found after opening.
	Explain func(error) error
}

// Commands describes the data in the entries of type raft.LogCommand.
type Commands struct {
	// HeaderSize is the length of a command's header, which holds a checksum of the whole command.
	HeaderSize int
	// Check returns an error unless a command is intact. [ErrNewer] does not count as damage.
	Check func(command []byte) error
	// LogEnd returns the end of the commit log after an entry, or 0 if the entry is not applied to it.
	LogEnd func(*raft.Log) int64
}

// ErrNewer marks data that is intact, but that this release does not understand.
var ErrNewer = errors.New("a newer release may have written it; upgrade this member")
