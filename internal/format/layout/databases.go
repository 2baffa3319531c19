package layout

import (
	"iter"
	"slices"
)

// Database describes a folder of the table in which RocketMQ 5 may keep a RocksDB database.
type Database struct {
	Name     string
	Holds    Content
	What     string   // its content, for people
	Families []string // the column families whose keys we understand
}

// Content is the kind of data in a database.
type Content uint8

// The kinds of data. A database of queues or of settings exists only if the broker has used it.
const (
	OfQueues   Content = iota
	OfSettings         // topics, groups and their offsets
	OfJobs
	OfMessages // timers, transactions and the key index
	OfAccess
)

// Databases yields the places of databases.
func Databases() iter.Seq[Database] { return slices.Values(databases) }

var databases = []Database{
	{Queues, OfQueues, "queues", []string{"default", "offset"}},
	{QueueDatabase, OfQueues, "queues", []string{"default", "offset"}},
	{TopicsDatabase, OfSettings, "topics", []string{"default", "kvDataVersion"}},
	{GroupsDatabase, OfSettings, "subscription groups", []string{"default", "kvDataVersion", "forbidden"}},
	{OffsetsDatabase, OfSettings, "consumer offsets", []string{"default", "kvDataVersion"}},
	{SettingsDatabase, OfSettings, "settings", []string{"default"}},
	{SingleDatabase, OfSettings, "settings", []string{
		"topic", "topicVersion", "subscriptionGroup", "subscriptionGroupVersion", "consumerOffset", "consumerOffsetVersion", "forbidden",
	}},
	{PopDatabase, OfJobs, "POP state", []string{"popState"}},
	{MessageDatabase, OfMessages, "timers, transactions or the key index", []string{"default", "timer", "trans"}},
	{UsersDatabase, OfAccess, "users of ACL 2.0", []string{"default"}},
	{RulesDatabase, OfAccess, "rules of ACL 2.0", []string{"default"}},
}
