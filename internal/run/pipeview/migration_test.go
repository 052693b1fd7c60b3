package pipeview

import (
	"testing"

	"github.com/millrace/millrace/engine"
)

func TestMigrationsOf(t *testing.T) {
	for want, m := range map[string]engine.Migration{
		"":        {Done: 16},
		"running": {Partitions: 16, Done: 8},
		"failed":  {Partitions: 16, Done: 8, Failed: 1},
		"done":    {Partitions: 16, Done: 16},
	} {
		got := ""
		for _, shown := range MigrationsOf([]engine.NodeStats{{Migration: m}}) {
			got += shown.State
		}
		if got != want {
			t.Errorf("%+v is %q, want %q", m, got, want)
		}
	}
}
