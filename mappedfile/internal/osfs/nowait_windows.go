package osfs

// Windows does not need these open flags.
const (
	noWait     = 0
	onlyFolder = 0
)
