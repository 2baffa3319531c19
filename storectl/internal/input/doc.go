// Package input recognises what a command line gives in the place of a store. It is the only code of storectl that does so.
//
// [Admit] runs before each verb. It lets the verb go on, or says what the path is and what to give instead. [UseMovedLog] finds a log
// that has moved with its store. [MissingLog] and [ReportIncomplete] recognise a store that lacks its log, or a part of it.
// Nothing here writes.
package input
