// Package report serves a store's message browser, as "storectl serve" does. docs/tools/browser.md describes its pages. It only reads.
//
// The server answers only GET and HEAD, with a Content-Security-Policy that allows only its own style and script. Each address must
// begin with [Server.Path], which holds a random token, so other accounts of the machine read nothing. It refuses requests whose
// Host is not a name of this machine's loopback, so that a page of another site cannot reach it through a name of its own
// (DNS rebinding).
package report
