// Package browser tests the pages of package report in Chromium. It is part of the module interop, so that the library does
// not depend on a browser's driver. The tests are built only with the tag browser:
//
//	go test -tags browser ./browser
package browser
