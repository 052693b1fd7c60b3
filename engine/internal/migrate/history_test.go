package migrate

import (
	"testing"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/operators/columnar"
)

// Release ce40516 committed MaxTime for input that had ended, so every appended row was late.
func TestAnEndedSplitLosesItsWatermark(t *testing.T) {
	p := &Pipeline{Records: committed.Records{
		"split/log/YS5sb2c": []byte(`{"epoch":3,"position":"AAAAAAAAAAkAAAAAAAAAAg==","watermark":9223372036854775807}`),
	}}
	if err := reopenSplits(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	recorded, err := p.Records.Decode()
	if err != nil {
		t.Fatal(err)
	}
	s := recorded.Splits[committed.SplitKey{Source: "log", Split: "a.log"}]
	if !s.Known || len(s.Position) != 16 || s.Watermark != columnar.MinTime {
		t.Errorf("the split is %+v, want its position and no watermark", s)
	}
}
