// Package forensics reads a store directory without changing it. It identifies the store, lists its content, finds damage
// and explains why a message did not arrive. It is the library behind the reading commands of storectl.
//
//	dir, err := inspect.Open(os.DirFS("/var/lib/rocketmq/store"))
//	if err != nil {
//		return err
//	}
//	for finding, err := range dir.Check(ctx, inspect.CheckOptions{}) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(finding)
//	}
//
// [Open] accepts any fs.FS, including an archive ([OpenArchive]). The package takes no lock and needs no write
// permission. It works next to a running broker, although a write in progress may look like damage at the end of a file.
//
// Damage is reported as a [Finding], and reading continues after it. An error from an iterator means that something
// could not be read at all. The caller may continue after an error too.
//
// Reading needs a few MiB per open file and a few hundred bytes per file and queue, even if the files are damaged.
// Methods that need more say so. A [Dir] is safe for concurrent use.
//
// Most types here are aliases, whose comments link to their fields. In a terminal, ask for the linked name, as in
// "go doc internal/check.Options".
package forensics
