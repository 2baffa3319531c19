// Package config reads and writes the JSON files in a store's config/ directory.
//
//	var offsets config.ConsumerOffsets
//	if _, err := config.Load(fsys, &offsets); err != nil {
//		return err
//	}
//	offsets.Set("Orders", "billing", 0, 42)
//	return config.Save(fsys, &offsets)
//
// # Files
//
//	topics.json               Topics
//	subscriptionGroup.json    SubscriptionGroups
//	consumerOffset.json       ConsumerOffsets
//	lmqConsumerOffset.json    ConsumerOffsets of a broker with enableLmq
//	delayOffset.json          DelayOffsets
//	messageRequestMode.json   RequestModes
//	NAME.bak                  the previous readable content
//	NAME.unreadable-CHECKSUM  unreadable content that Save replaced
//	NAME.tmp                  a file being written
//
// The files whose names begin with rocketstore are not RocketMQ's. docs/reference/formats.md describes them.
//
// # Format
//
// [Save] writes the layout of RocketMQ's library fastjson: tabs, sorted fields, and integer keys without quotes.
//
//	{
//		"offsetTable":{
//			"TopicTest@group":{0:5,3:7
//			}
//		}
//	}
//
// A broker's file is written back byte for byte, including unknown members. New entries go to the end of their table.
//
// [Load] also accepts edited files in UTF-8: a byte-order mark, comments, extra commas, single quotes, names without
// quotes, and numbers such as "2" or 2.0. It never treats a damaged file as empty, because groups would then consume
// everything again.
//
// Tables are not safe for concurrent use. Do not load or save the same file concurrently.
package config
