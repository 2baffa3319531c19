//go:build browser

package browser_test

import (
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

func inZone(name string) step {
	return command(emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
}

func (t tab) chooseZone(name string) {
	t.Helper()
	t.load(script(`document.querySelector("#zone").value = "` + name + `"; document.querySelector("#zone").dispatchEvent(new Event("change"))`))
}

func checkZone(t tab, address string) {
	const zone = "America/Sao_Paulo"
	t.run(inZone(zone), chromedp.Navigate(address+"/messages?topic=Orders&since=2020-01-01"))
	defer t.run(inZone(""))
	require.Equal(t, "UTC,"+zone, t.eval(`[...document.querySelector("#zone").options].map((option) => option.value)`))
	require.Regexp(t, `\dZ$`, t.text("a.open"))
	t.chooseZone(zone)
	require.Regexp(t, `\d-03:00$`, t.text("a.open"))
	require.Equal(t, "2019-12-31T21:00:00-03:00", t.eval(`document.querySelector("#since").value`), "the range has not moved")
	t.fits("local-messages")

	for name, target := range map[string]string{"overview": "/", "record": "/record?offset=0", "pending": "/pending", "group": "/group?name=billing"} {
		t.run(chromedp.Navigate(address + target))
		require.Equal(t, zone, t.eval(`document.querySelector("#zone").value`), name)
		require.Contains(t, t.text("main"), "-03:00", name)
		t.fits("local-" + name)
	}
	t.chooseZone("UTC")
	require.NotContains(t, t.text("main"), "-03:00")
}
