package index

// FileName returns the name of a file that is created at a time in ms.
func FileName(t int64) string { return fileName(t) }
