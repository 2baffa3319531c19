// Package format is the layer of the bytes and files that have no public package, and the codecs that formats share.
// A package here says what a file holds, not what that means for a store.
//
// Its packages may import sys, text, mappedfile, config and the public formats, such as commitlog.
// Only layout imports nothing, so that the layers below may use it too.
package format
