// Package explain decodes the record, unit or entry that contains a given byte, field by field. The file's path selects the
// decoder.
package explain
