// Package report shows the content of a store directory as one HTML page. It also serves this page on loopback, together
// with the message browser that docs/tools/browser.md describes. It only reads, through package inspect.
//
//	data, err := report.Collect(ctx, dir, "broker-a") // dir comes from inspect.Open
//	if err != nil {
//		return err
//	}
//	return report.Write(os.Stdout, data)
//
// The written page has no script and loads nothing: its style is inside, its charts are SVG. html/template escapes everything that
// comes from the store. The server answers only GET and HEAD, with a Content-Security-Policy that allows only its own
// style and script. Each address must begin with [Server.Path], which holds a random token, so other accounts of the machine read nothing.
// It refuses requests whose Host is not a name of this machine's loopback, so that a page of another site cannot reach it
// through a name of its own (DNS rebinding).
package report
