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
		"https://w1.example/path":  "https://w1.example/path",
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

func TestMixedBuilds(t *testing.T) {
	o := engine.Overview{Workers: []engine.WorkerOverview{
		{Name: "a", Version: "v", Build: "1", Status: engine.StatusRunning, Shards: []int{0}},
		{Name: "b", Version: "v", Build: "1", Status: engine.StatusRunning, Shards: []int{1}},
		{Name: "c", Version: "w", Build: "2", Status: engine.StatusStandby},
		{Name: "d", Version: "v"}, // has not reported yet
	}, Version: "v"}
	if got := SharingOf(o).MixedBuilds; got != "" {
		t.Error(got)
	}
	o.Workers[2].Version = "v"
	if got := SharingOf(o).MixedBuilds; got != "different builds share the pipeline: 1 on a, b; 2 on c. Until all workers run one, a row's result can depend on its worker" {
		t.Error(got)
	}
}
