package derive

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// CheckLine lets the marker correct id, and returns an error if the store cannot have the requested dialect. "" requests none.
func CheckLine(id *Identity, marker *ownfile.Marker, requested string) error {
	if id.Empty {
		return nil
	}
	id.Weigh(marker.Dialect, marker.TransactionEngine == StateTableEngine)
	allowed := !id.Certain || requested == id.Line || requested == id.seen.proven
	if requested != "" && !allowed {
		return remedy.WrongOptions(remedy.Errorf("%v %s requested, but the directory was written by %s: %s; leave the option out, or set it to %[3]s",
			remedy.Option("Dialect"), requested, id.Line, id.Why))
	}
	return nil
}

// MakeStateDirs gives a state table its folders at once, because they identify the line of the store.
func MakeStateDirs(fsys mappedfile.FS, perm fs.FileMode) error {
	return safefile.MakeDirs(fsys, perm, StateTableDir, RedoLogDir)
}

// FinishLog is the first step of a clean stop. It refuses further appends, makes the log durable and returns its end.
func FinishLog(log *commitlog.Log) (int64, error) {
	end := log.Seal()
	// On a full disk the final writes need the space of the preallocated segment.
	_, err := log.Queue().DropAhead()
	if err == nil {
		err = log.Queue().VerifyFiles(end)
	}
	if err == nil { // after the marker of a clean stop, the remains of a failed put could pass for a record
		_, err = log.Queue().Append(nil)
	}
	if err == nil {
		_, _, err = log.Sync()
	}
	return end, err
}
