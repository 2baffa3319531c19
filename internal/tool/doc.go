// Package tool is the layer of the work behind the verbs of storectl that have no public package.
//
// Its packages may import forensics, the store, the clients and the layers below them, but not the broker.
package tool
