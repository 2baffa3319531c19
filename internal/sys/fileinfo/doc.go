// Package fileinfo adds to what the standard library tells about a file.
//
// It builds descriptions and listings for the views of a store that the operating system does not describe: files in memory or in an
// archive, and a folder that is spread over several directories. It also asks the system for a file's blocks, for the path of an open
// file, and for the bytes that are on the disk instead of in the page cache.
package fileinfo
