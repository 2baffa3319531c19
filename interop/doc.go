// Package interop tests this module against the real RocketMQ stores, brokers, name servers and clients. The tests need
// Java 25 and Maven 3.10, which fetches the released artifacts. They are built only with the tag interop:
//
//	INTEROP=required go test -tags interop ./...
//
// That runs the quick suite, which testdata/quick.txt lists. INTEROP=all runs every test with all its cases, and -run the named
// tests. Without INTEROP, the tests are skipped on a machine that lacks Java or Maven.
//
// The programs in java/ wrap the real stores and clients. Tests control them through standard input and output, in a
// separate network namespace where the system allows it.
package interop
