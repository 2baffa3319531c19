// Package storetest tests package rocketstore through its public API. It holds only tests.
//
// The crash and kill suites run briefly by default. Flags make them longer:
//
//	go test ./internal/storetest -timeout 0 -run '^TestCrashImages$' -crash.images=10000
//	go test ./internal/storetest -timeout 0 -run '^TestKilledProcess' -kill.rounds=100
package storetest
