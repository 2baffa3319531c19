// Package timerindex works out which timers of a store still wait, and keeps them in the order of their times.
//
// A timer is a record of names.TimerTopic, and its queue offset is its name. It waits until one of these ends it:
//
//   - a [DoneList] in names.TimerDoneTopic, which rocketstore writes when it delivers, rolls or cancels timers;
//   - a recall record, or a copy that RocketMQ has rolled, with the same topic, key and second;
//   - RocketMQ's own [Progress], or a delivered copy in the log where that is missing or wrong; see [Index.TakeOver];
//   - the deletion of its topic; see [Index.EndRemoved].
//
// So a restart, a copy of the log and a new leader all find the same timers. A waiting timer takes about 8.5 bytes of memory.
//
// The comment of package internal/service/timer explains why there are done lists, and how they are written.
package timerindex
