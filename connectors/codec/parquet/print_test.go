package parquet

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go/format"
)

func TestRowsArePrintedInAnyOrder(t *testing.T) {
	printRow := must(printFile(fileOf(write("", variedRows(0, 30), variedRows(30, 30)))))
	for _, row := range []int64{1, 2, 17, 29, 30, 59, 4, 4, 0} {
		if got := string(must(printRow(nil, row))); !strings.HasPrefix(got, fmt.Sprintf(`{"id":%d,`, row)) || row%3 == 1 != strings.Contains(got, `"parts":[["x","y"],[],null,["z"]]`) {
			t.Errorf("row %d is %s", row, got)
		}
	}
	if got, err := printRow(nil, 60); err == nil {
		t.Errorf("the row after the last is %s", got)
	}
}

func TestValuesThatFitNoColumnArePrintedAsStored(t *testing.T) {
	for want, data := range map[string][]byte{
		`{"v":"/w=="}`:              craft([]format.SchemaElement{leaf(format.ByteArray, 0, &format.StringType{})}, 1, 0, dataPage(1, format.Plain, little("\xff"))),
		`{"v":"NaN"}`:               craft([]format.SchemaElement{leaf(format.Double, 0, nil)}, 1, 0, dataPage(1, format.Plain, little(math.NaN()))),
		`{"v":9223372036854775807}`: craft([]format.SchemaElement{leaf(format.Int64, 0, &format.TimestampType{Unit: millis})}, 1, 0, dataPage(1, format.Plain, little(int64(math.MaxInt64)))),
	} {
		if got, err := must(printFile(fileOf(data)))(nil, 0); string(got) != want || err != nil {
			t.Errorf("printed %s and %v, want %s", got, err, want)
		}
	}
}
