// Package storefs gives read-only access to the files of a store in any [io/fs.FS]. It lists folders and segments, loads
// settings, and provides random access even to compressed files. It knows neither records nor units.
package storefs
