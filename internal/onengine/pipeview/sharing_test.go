package pipeview

import (
	"testing"

	"github.com/millrace/millrace/engine"
)

func TestOnlyAConsoleIsLinked(t *testing.T) {
	for address, want := range map[string]string{
		"https://w1.example:9640/": "https://w1.example:9640",
		"http://127.0.0.1:9640":    "http://127.0.0.1:9640",
		"http://[::1]:9640":        "http://[::1]:9640",
		"http://w1.example:9640":   "",
		"https://anna@w1.example":  "",
		"https://w1.example/path":  "",
		"https://w1.example?x":     "",
		"https://w1.example/#x":    "",
		"javascript://localhost":   "",
		"//localhost":              "",
		"w1.example:9640":          "",
		"":                         "",
	} {
		if got := SharingOf(engine.Overview{Workers: []engine.WorkerOverview{{Console: address}}}).Workers[0].Console; got != want {
			t.Errorf("%q is shown as %q", address, got)
		}
	}
}
