// Package backlog decides what a consumer group has yet to finish in a topic. An open store, the broker and the tools all ask it.
//
// An unfinished message is in one of these places:
//
//	place                           state                  it ends with
//	the topic                       unread                 the group's offset
//	the topic, or a copy            an open job            its acknowledgement; see package pops
//	%RETRY%GROUP_TOPIC              the retry of a job     the group's offset there, or a mark
//	a delay level, %RETRY%GROUP     the retry of a pull    the same
//
// Other topics or groups may share the last three. So a reset ends single records there, with marks. The dead letters of a topic
// are those in %DLQ%GROUP after the mark of its last redrive, except those that a mark has ended singly.
//
// No type is safe for concurrent use.
package backlog
