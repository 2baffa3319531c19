package mappedfile

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// ReadFS is [os.DirFS] for a store with thousands of queues. The top-level folder queues holds their segments, as
// TOPIC/QUEUE/SEGMENT. On Linux these cost less to list and open. In return, the garbage collector does not close them,
// Close must not overlap a read, and a listing has no [fs.FileInfo.Sys] for them.
func ReadFS(dir, queues string) fs.FS { return osfs.ReadFS(dir, queues) }
