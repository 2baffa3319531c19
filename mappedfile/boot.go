package mappedfile

// BootID identifies the current boot of the operating system. While it stays the same, no power cut has discarded unsynced
// writes. It is empty if unknown. A file layer provides it through a BootID method.
func BootID(fsys FS) string {
	if b, ok := fsys.(interface{ BootID() string }); ok {
		return b.BootID()
	}
	return ""
}
