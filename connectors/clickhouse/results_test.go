package clickhouse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// A fresh start appended all rows a second time.
func TestEarlierResults(t *testing.T) {
	for answer, want := range map[string]string{
		"":         "|<nil>",
		`{"1": 1}`: "{table t truncate the table []}|<nil>",
		"Code: 497. DB::Exception: me: Not enough privileges": "grant SELECT on t",
	} {
		plan, err := sinktest.Plan(sinkSpec, numbers, (&mock{definition: withWindow, anyRow: answer}).start(t, ""))
		if err != nil {
			t.Fatal(err)
		}
		found, err := plan.Outbox.EarlierResults(t.Context(), connectors.Env{})
		if got := fmt.Sprintf("%v|%v", found, err); !strings.Contains(got, want) || answer == "" && found != nil {
			t.Errorf("after the answer %q: got %s, want %s", answer, got, want)
		}
	}
}
