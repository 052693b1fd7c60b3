package monitor

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestRememberedWarningsAreBounded(t *testing.T) {
	var logged strings.Builder
	w := &worker{logger: slog.New(slog.NewTextHandler(&logged, nil)), warned: map[sourceWarning]bool{}}
	for i := range 6 * maxWarned {
		w.WarnOnce("s", fmt.Sprint("row ", i/2))
	}
	if lines := strings.Count(logged.String(), "\n"); lines != 3*maxWarned || len(w.warned) > maxWarned {
		t.Errorf("of %d warnings, %d are logged and %d remembered", 3*maxWarned, lines, len(w.warned))
	}
}
