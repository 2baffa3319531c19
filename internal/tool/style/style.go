// Package style holds the style sheets of all HTML pages: the report of a store, the browser and the report of the bench.
package style

import _ "embed"

// Page has the colours, fonts and tables of all pages.
//
//go:embed page.css
var Page string

// Browser follows Page. It adds the look of the message browser, which the report of the bench shares.
//
//go:embed browser.css
var Browser string
