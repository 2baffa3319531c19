package consensus

import (
	"errors"

	"github.com/rocketstore/rocketstore/internal/wire/protect"
)

// Errors to test for with errors.Is. Package replicated explains the first three.
var (
	ErrNotLeader      = errors.New("this member does not lead its group")
	ErrUnknownOutcome = errors.New("the change may still take effect")
	ErrDiverged       = errors.New("this member's log differs from the group's")
	// ErrNotAllowed reports that a member refuses the caller's address; see [Options].Allowed.
	ErrNotAllowed = errors.New("not among the allowed addresses")
	// ErrCredentials reports that a member and its caller do not have matching credentials.
	ErrCredentials = protect.ErrCredentials
)

// errClosed is the cause of a stop on request.
var errClosed = errors.New("the member is closed")

// rejoinAdvice ends the errors about a directory that cannot continue.
const rejoinAdvice = "if the other members work, empty the directory and start again; otherwise see `storectl members recover`"
