package mappedfile

// Notice is a warning about something unusual in a directory.
type Notice struct {
	Kind string // one of the kinds below
	File string // path inside the store directory
	// From and To delimit the missing byte offsets. Both are 0 for a foreign file.
	From, To int64
	Text     string // a one-line description
}

// The kinds of [Notice].
const (
	// ForeignFile is a file that is not named like a segment. It is ignored and never changed.
	ForeignFile = "foreign file"
	// EmptySegment is a last segment of 0 bytes, left by a crash during its creation.
	EmptySegment = "empty segment"
	// ShortSegment is a last segment below the segment size, left by a crash or an incomplete copy.
	ShortSegment = "short segment"
	// Gap means that segments are missing between two others.
	Gap = "gap"
)
