package engine

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestAliasedAPI lists the fields, methods and constants of the types that api.go takes from internal packages.
// apidiff does not look into those, and a name exported for the engine's own use would become public.
func TestAliasedAPI(t *testing.T) {
	var got strings.Builder
	for _, v := range []any{
		Stats{}, NodeStats{}, EdgeStats{}, Lag{}, Delay{}, Loss{}, SuspendedTable{}, Remote{}, Histogram{}, Bucket{}, StatusRunning,
		Monitor{}, Tap{}, Sample{}, SampleColumn{}, Row{}, RejectedRow{},
		StatePolicy{}, FollowOffsets, OperatorState{}, StateKept, Reread{},
		RowFailure{}, StateLossError{}, OffsetsMoved{}, RightsMissing{},
		ErrorFilter{}, ErrorReplay{}, ErrorCount{}, ErrorEffect{}, ErrorOutcomes{},
		Table{}, KeyValue{}, Rows{}, TableError{}, Owner{},
		Overview{}, ShardOverview{}, WorkerOverview{}, LastError{}, PauseInfo{}, Migration{}, EmptyTopic{},
		RewindPlan{}, RewindEffect{}, Totals{}, Count{}, Cause{},
	} {
		typ := reflect.TypeOf(v)
		fmt.Fprintln(&got, typ.Name(), typ.Kind())
		for i := 0; typ.Kind() == reflect.Struct && i < typ.NumField(); i++ {
			if f := typ.Field(i); f.IsExported() {
				fmt.Fprintln(&got, "\t"+strings.TrimSpace(fmt.Sprint(f.Name, " ", f.Type, " ", f.Tag)))
			}
		}
		for m := range reflect.PointerTo(typ).Methods() {
			fmt.Fprintln(&got, "\t"+m.Name, m.Type)
		}
	}
	for _, c := range []any{
		StatusStarting, StatusStandby, StatusRestoring, StatusRebuilding, StatusRunning, StatusRetrying, StatusEnded, StatusStopped, StatusFailed,
		StatusPaused, StatusFinished, StatusLost,
		StateKept, StateMigrated, StateRebuilt, StateLost, StateRefreshed, FollowOffsets, AcceptOffsets, UndoOffsets,
	} {
		fmt.Fprintf(&got, "const %s %q\n", reflect.TypeOf(c).Name(), c)
	}
	want, err := os.ReadFile("testdata/api.txt")
	if err != nil || got.String() != string(want) {
		t.Errorf("testdata/api.txt differs (%v). Lines may be added to it, but released ones must stay:\n%s", err, &got)
	}
}
