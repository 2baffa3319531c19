// Package browser serves the pages of "storectl serve": search, messages, topics, groups, pending messages and raw files.
//
// Each view is one GET request whose address holds all its state. A slow page is streamed: its header first, then progress
// and rows. All work runs in the request's goroutine under its context, so it ends when the connection closes.
//
// html/template escapes everything that comes from the store or the request. The one script creates no markup. It adds the
// Stop button, progress, dragging and keys, and renews the live page; the pages work without it.
//
// A number that is a link must come from the query behind that link. The crawler in the tests of storectl checks each one.
package browser
