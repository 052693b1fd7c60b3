package catalog

import (
	"slices"
	"testing"
)

func TestASecondMeaningIsNoticed(t *testing.T) {
	var empty Catalog
	_, ours, err := empty.Register(Schema{Subject: "a", Text: `"int"`})
	if err != nil {
		t.Fatal(err)
	}
	_, beside, _ := empty.Register(Schema{Subject: "b", Text: `"string"`})
	_, over, _ := empty.Register(Schema{Subject: "a", Text: `"string"`})
	for name, log := range map[string][]Record{
		"beside ours":                            compact(slices.Concat(empty.Seal(ours), beside)),
		"in place of ours":                       compact(slices.Concat(empty.Seal(ours), over)),
		"beside that of an earlier release":      compact(slices.Concat(ours, beside)),
		"in place of that of an earlier release": slices.Concat(ours, over),
	} {
		if ids := empty.Apply(log).AmbiguousIDs(); !slices.Equal(ids, []int32{1}) {
			t.Errorf("%s: %v", name, ids)
		}
	}
}
