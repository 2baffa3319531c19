// Package peers measures rocketstore beside other systems. It is a module of its own, so that nothing else depends on them.
//
//	go test -bench . -benchtime 300000x -count 3
//	go run ./brokers
package peers
