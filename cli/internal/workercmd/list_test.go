package workercmd

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// A killed rewind looked like a pause that nobody had ordered.
func TestAHoldSaysWhoBeganItAndWhatToDo(t *testing.T) {
	p := pipeview.Of("p", engine.Overview{Status: engine.StatusPaused, Held: true, Pause: &engine.PauseInfo{By: "ann", Reason: "a rewind", At: time.Now()}})
	if note := pauseNote(p); !strings.HasPrefix(note, "held ") || !strings.HasSuffix(note, "by ann: a rewind; if that command has ended, repeat it") {
		t.Error(note)
	}
	for _, p := range []pipeview.Pipeline{p, {State: unknownState}} {
		if got := workerCount(p); got != none {
			t.Errorf("a pipeline that is %s has %s workers", p.State, got)
		}
	}
}

func TestAResolvedErrorIsPast(t *testing.T) {
	for _, c := range []struct {
		state         engine.Status
		refused, past bool
	}{{engine.StatusRunning, false, true}, {engine.StatusRunning, true, false}, {engine.StatusFailed, false, false}, {engine.StatusRetrying, false, false}} {
		got := shortError(pipeview.Pipeline{State: c.state, LastError: &pipeview.LastError{Text: "no", Refused: c.refused}})
		if strings.HasPrefix(got, "past, ") != c.past {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
