package arch

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestEngineAssertsToNoInterfaceOfItsOwn(t *testing.T) {
	for statement, want := range map[string]int{
		"_ = op.(own)":                          1,
		"_ = op.(plan.Other)":                   1,
		"_ = op.(interface{ M() })":             1,
		"switch op.(type) { case int, own: }":   1,
		"plan.Implements[interface{ M() }](n)":  1,
		"plan.As[own](n)":                       1,
		"_ = op.(operator.Silencer)":            0,
		"_ = op.(*task)":                        0,
		"_ = err.(interface{ Unwrap() error })": 0,
		"switch e := err.(type) { case own: }":  0,
	} {
		faults, err := Check(fstest.MapFS{
			"engine/a.go":               {Data: []byte("// Package engine x\npackage engine\ntype own interface{ M() }\nfunc f() { " + statement + " }")},
			"engine/internal/plan/a.go": {Data: []byte("// Package plan x\npackage plan\ntype Other interface{ M() }")},
		})
		if err != nil || len(faults) != want || want > 0 && !strings.Contains(faults[0], "internal/contract") {
			t.Errorf("%s: got %q and %v, want %d faults", statement, faults, err, want)
		}
	}
}
