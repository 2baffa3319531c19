package assembly

// Mode says who decides what a store writes. Everything that differs between the uses of a store follows from it.
//
//	mode        its own work: delays, timers, jobs   its records come from
//	Writer      does it                              its callers
//	Tool        holds it                             its callers
//	Follower    holds it                             another store's log, and its callers after a promotion
//	Member      does it while it leads               its broker group
//	HeldMember  holds it                             its broker group
//	Reader      answers as a Writer would            nowhere
//	Rehearsal   answers as a Tool would              nowhere
//
// A mode changes in one case: a Tool becomes a Follower with its first [Store.AppendRaw]. Opening cannot tell the two apart, so
// it spares a Tool as it would a Follower.
type Mode int32

// The modes.
const (
	Writer Mode = iota
	Tool
	Follower
	Member
	HeldMember
	Reader
	Rehearsal
)

// ModeOf returns the mode for the options ReadOnly and HoldDelayed.
func ModeOf(readOnly, hold bool) Mode {
	switch {
	case readOnly && hold:
		return Rehearsal
	case readOnly:
		return Reader
	case hold:
		return Tool
	}
	return Writer
}

// OnlyReads reports whether the store takes no lock and changes no file.
func (m Mode) OnlyReads() bool { return m == Reader || m == Rehearsal }

// Holds reports whether the store leaves waiting messages where they are.
func (m Mode) Holds() bool { return m == Tool || m == Follower || m == HeldMember || m == Rehearsal }

func (m Mode) isMember() bool { return m == Member || m == HeldMember }

// isFed reports whether the store's records arrive as bytes, which may end inside a record, and its progress apart from them.
func (m Mode) isFed() bool { return m == Follower || m.isMember() }

// Mode returns the store's present mode.
func (s *Store) Mode() Mode { return Mode(s.mode.Load()) }

func (s *Store) setMode(m Mode) { s.mode.Store(int32(m)) }

func (s *Store) isFollower() bool { return s.Mode() == Follower }

// leads reports whether the store decides by itself what to deliver, check and delete.
func (s *Store) leads() bool { return !s.Mode().isMember() || s.member.leading.Load() }
