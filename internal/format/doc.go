// Package format is the layer of the bytes and files that have no public package, and the codecs that formats share.
// A package here says what a file holds, not what that means for a store.
//
// Like the public formats, these packages know only bytes and segments. Code that needs two formats to agree belongs above
// them: checking a queue against the commit log is an example. So each part can be opened, tested and inspected alone, even
// in a store whose other parts are damaged. An archive, such as tiered storage, holds both records and units, and so uses
// the packages of both.
//
// Its packages may import sys, text, mappedfile, config and the public formats, such as commitlog.
// Only layout imports nothing, so that the layers below may use it too.
package format
