package osfs

// Limit is a resource limit of the process.
type Limit struct {
	Name       string
	Most       int
	OfMappings bool // it also counts mappings without a descriptor
}
