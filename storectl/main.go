// Storectl inspects, repairs and serves RocketMQ store directories.
//
//	storectl check /data/store
//	storectl get /data/store --topic Orders --key 4711
//
// Run "storectl help" for all verbs, and see docs/tools/storectl.md for common tasks.
//
// A verb prints a table, or with --json one object per line. Verbs that list rows print findings, such as damage and
// gaps, on standard error. In JSON a finding has the single key "finding", which no row has:
//
//	{"finding":{"kind":"gap","severity":"error","file":"commitlog/…","offset":0,"text":"…"}}
//
// The exit status is 0 on success, 1 if there are findings or a lookup fails, and 2 if the command is wrong or a file
// could not be read.
//
// The verbs are in internal/verbs, in one package for each section of the help. Those packages do not import one another.
package main

import (
	"os"
	_ "time/tzdata" // an image may have no zone files

	_ "golang.org/x/crypto/x509roots/fallback" // used only where the system has no certificates
)

func main() {
	ctx, _ := handleSignals() // they stay handled until the exit
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}
