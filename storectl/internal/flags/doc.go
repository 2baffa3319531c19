// Package flags holds the flags that verbs of several sections share: times, repeated values, queues, --where and credentials.
// [Check] applies the rules that hold for the flags of every verb.
package flags
