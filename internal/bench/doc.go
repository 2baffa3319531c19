// Package bench measures a disk and a machine, and the store on top of them, to find the settings that suit them. Its cases
// run as benchmarks (go test -bench . ./bench) and in a program ("storectl bench").
//
// catalog.go lists the cases, and params.go the values that a user can give them. The name of a case consists of keys and values,
// "store/op=put/sync=group/body=1024/writers=16", so that benchstat can compare columns.
//
// [Select] turns lists of values into variants. [Runner.Measure] runs them in turns (turns.go) and tells differences from noise
// (verdict.go). [Runner.Run] is the default run, which ends with package tune. docs/tools/tuning.md explains the output.
package bench
