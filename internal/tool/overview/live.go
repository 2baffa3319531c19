// Package overview shows the content and the health of a store as one HTML page: in a file, or as the first page of the browser.
//
// The written page has no script and loads nothing: its style is inside, its charts are SVG. html/template escapes everything that
// comes from the store.
package overview

import (
	"context"
	"net/http"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/tool/browser"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
)

// live serves the pages of this package in a browser.
type live struct {
	dir   *read.Dir
	name  string
	pages *browser.Server
	data  *browser.Cache[Data]
}

// NewBrowser returns a message browser with the overview and the open transactions. The pages show name as the store's name.
func NewBrowser(d *read.Dir, name string) (*browser.Server, error) {
	pages, err := browser.New(d, name, pageText)
	if err != nil {
		return nil, err
	}
	s := &live{dir: d, name: name, pages: pages, data: browser.NewCache[Data]()}
	pages.Handle("/{$}", s.report)
	pages.Handle("/transactions", s.transactions)
	return pages, nil
}

// report shows the page of the store.
func (s *live) report(r *http.Request) (*browser.View, error) {
	return &browser.View{Title: "Overview", Doing: "Checking the store", Rest: func(ctx context.Context, out *browser.Stream) error {
		data, err := s.data.Get(ctx, r.URL.Query().Get("again") != "", func() (*Data, error) { return Collect(ctx, s.dir, s.name) })
		if err == nil {
			content := newSummary(data, true)
			content.moveHours(out.Zone)
			content.Commands = map[string]browser.Command{
				"sound": s.pages.Command("check"), "behind": s.pages.Command("top", "--by", "lag"),
				"stuck": s.pages.Command("pending", "--stuck-at", listing.Clock(data.unfinished.At)),
			}
			out.Write("report", content)
		}
		return err
	}}, nil
}

// transactions lists the open transactions.
func (s *live) transactions(r *http.Request) (*browser.View, error) {
	from, err := browser.Number(r, "from", 63)
	return &browser.View{Title: "Open transactions", Doing: "Reading transactions", Rest: func(ctx context.Context, out *browser.Stream) error {
		out.Show(s.pages.Command("tx", "--open"))
		data := &Data{Stat: &stat.Result{}}
		data.collectTransactions(ctx, s.dir, from, out.Report)
		if ctx.Err() == nil {
			out.Write("transactionpage", newSummary(data, true))
		}
		return ctx.Err()
	}}, err
}
