package codec

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

func TestACloneCannotHideAFieldThatTheSampleLacks(t *testing.T) {
	declared, row := "n: int64", `{"n":1`
	for i := range maxKeys { // further keys are not kept for hints
		declared, row = declared+fmt.Sprintf(", k%d: int64", i), row+fmt.Sprintf(`,"k%d":1`, i)
	}
	schema, err := columnar.ParseSchema(declared)
	if err != nil {
		t.Fatal(err)
	}
	d := newJSONDecoder(schema, nil, timeReader{})
	d.watch.NewFields = true
	if err := d.Decode([]byte(row + "}")); err != nil {
		t.Fatal(err)
	}
	for end, want := range map[string]bool{"}": true, `,"rare":1}`: false} {
		clone := d.Clone()
		if err := clone.Decode([]byte(row + end)); err != nil || d.Covers(clone) != want {
			t.Errorf("a row that ends in %s: covered is not %t; %v", end, want, err)
		}
	}
}
