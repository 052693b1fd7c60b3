package cli

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const sortedRows, sortedGroupRows = 40, 4

// sortedRow has columns that rise with its ID.
type sortedRow struct {
	ID     int64            `parquet:"id"`
	Gappy  *int32           `parquet:"gappy,optional"`
	U32    uint32           `parquet:"u32"`
	U64    uint64           `parquet:"u64"` // the last does not fit an int64
	At     int64            `parquet:"at,timestamp(millisecond)"`
	Fine   int64            `parquet:"fine,timestamp(nanosecond)"`
	Wall   int64            `parquet:"wall,timestamp(microsecond:local)"`
	Legacy deprecated.Int96 `parquet:"legacy"`
	Day    int32            `parquet:"d,date"`
	Millis int64            `parquet:"millis"`
	Name   string           `parquet:"name"`
}

// sortedTime passes the hour that Berlin's clocks leave out.
func sortedTime(id int) time.Time { return time.Date(2026, 3, 29, 0, 11*id, 0, 0, time.UTC) }

// sortedFile writes sortedRows with another writer than ours.
func sortedFile(t *testing.T, random *rand.Rand) []byte {
	rows := make([]sortedRow, sortedRows)
	for i := range rows {
		at := sortedTime(i)
		nanos, day := at.Sub(sortedTime(0)), int32(at.Unix()/86400)
		rows[i] = sortedRow{ID: int64(i), U32: math.MaxInt32 - 17 + uint32(i), U64: uint64(i), At: at.UnixMilli(), Fine: at.UnixNano() + random.Int64N(3) - 1,
			Wall: at.UnixMicro(), Legacy: deprecated.Int96{uint32(nanos), uint32(nanos >> 32), uint32(day) + 2_440_588}, Day: day + int32(i), Millis: at.UnixMilli(), Name: fmt.Sprint(i % 3)}
		if i/sortedGroupRows != 2 && random.IntN(8) > 0 {
			rows[i].Gappy = new(int32(i - 20 + random.IntN(3)))
		}
	}
	rows[sortedRows-1].U64 = math.MaxUint64
	var out bytes.Buffer
	if err := parquet.Write(&out, rows, parquet.MaxRowsPerRowGroup(sortedGroupRows)); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// withoutStatistics writes a Parquet file, and removes the bounds of those chunks for which remove returns true.
func withoutStatistics(t *testing.T, data []byte, remove func() bool) string {
	start := len(data) - 8 - int(binary.LittleEndian.Uint32(data[len(data)-8:]))
	var meta format.FileMetaData
	if err := thrift.Unmarshal(&thrift.CompactProtocol{}, data[start:len(data)-8], &meta); err != nil {
		t.Fatal(err)
	}
	for _, g := range meta.RowGroups {
		for i := range g.Columns {
			if remove() {
				g.Columns[i].MetaData.Statistics = format.Statistics{NullCount: -1} // the library always writes a count
			}
		}
	}
	footer, err := thrift.Marshal(&thrift.CompactProtocol{}, &meta)
	if err != nil {
		t.Fatal(err)
	}
	return file(t, "rows.parquet", string(binary.LittleEndian.AppendUint32(slices.Concat(data[:start], footer), uint32(len(footer))))+"PAR1")
}

// randomCondition returns a condition on a sortedRow, in SQL.
func randomCondition(random *rand.Rand, depth int) string {
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	if depth > 0 && random.IntN(3) > 0 {
		return pick("", "", "not ") + "(" + randomCondition(random, depth-1) + pick(" and ", " and ", " or ") + randomCondition(random, depth-1) + ")"
	}
	id, op := random.IntN(sortedRows+2)-1, pick(" = ", " != ", " < ", " <= ", " > ", " >= ")
	return pick(
		fmt.Sprint(pick("id", "id", "u64"), op, id, pick("", "", ".5")),
		fmt.Sprint(id-20, op, "gappy"),
		fmt.Sprint("u32", op, math.MaxInt32-17+int64(id)),
		fmt.Sprintf("%s in [%d, %d]", pick("id", "gappy"), id, id-9),
		"gappy"+pick(" is null", " is not null"),
		pick("at", "fine", "millis")+op+sortedTime(id).Format("'"+time.RFC3339+"'"),
		pick("wall", "wall", "legacy")+op+sortedTime(id/2).Format("'"+time.RFC3339+"'"),
		"d"+op+sortedTime(0).AddDate(0, 0, id).Format("'"+time.DateOnly+"'"),
		pick("name = '1'", fmt.Sprintf("7 %% (id - %d) = 1", id)))
}

var (
	conditionInSQL   = strings.NewReplacer("[", "(", "]", ")")
	conditionAsFlag  = strings.NewReplacer(" = ", " == ", "is null", "== nil", "is not null", "!= nil")
	countOfRowsRead  = regexp.MustCompile(`of \d+ read`)
	firstSkippedNote = regexp.MustCompile(`such as .*(\nnote: no rows match.*)?`)
)

// randomQuery returns the arguments of query, with FILE for the path.
func randomQuery(random *rand.Rand) (source, flags string) {
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	where := func() string { return " WHERE " + conditionInSQL.Replace(randomCondition(random, 2)) }
	flags = "--skip-errors --schema u64: int64, millis: timestamp" + pick("", "", "", ", gappy: float64|null", ", gappy: decimal(1)|null", ", d: timestamp") +
		pick("", " --zone Europe/Berlin") + pick("", "", " --time "+pick("at", "wall")+pick(" --from ", " --to ")+sortedTime(random.IntN(sortedRows)).Format(time.RFC3339))
	if random.IntN(3) == 0 {
		return "FILE", flags + " --select id --where " + conditionAsFlag.Replace(randomCondition(random, 2))
	}
	const others = "u32, u64, at, fine, wall, legacy, d, millis, name FROM 'FILE'"
	return pick(
		"SELECT id FROM 'FILE'"+where(),
		"SELECT count(*), sum(gappy) FROM 'FILE'"+where(),
		"SELECT id FROM 'FILE'"+where()+" UNION ALL SELECT id FROM 'FILE'"+pick(where(), where(), ""),
		"SELECT id FROM (SELECT "+pick("gappy AS id, id AS gappy, ", "39 - id AS id, gappy, ")+others+") t"+where(),
		"SELECT id FROM (SELECT id, row_number() OVER (ORDER BY id DESC) AS gappy, "+others+") t"+where()) + " ORDER BY 1", flags
}

func TestSkippingRowGroupsChangesNoAnswer(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	data := sortedFile(t, random)
	paths := [2]string{withoutStatistics(t, data, func() bool { return true }), withoutStatistics(t, data, func() bool { return random.IntN(12) == 0 })}
	skips := 0
	for range testseed.Size(80, 400) {
		source, flags := randomQuery(random)
		var got, read [2]string
		for i, path := range paths {
			o := query(t, strings.ReplaceAll(source, "FILE", path), flags)
			o.want(t, 0)
			read[i] = countOfRowsRead.FindString(o.stderr)
			// Which failure is met first depends on the batches, and the times seen can include that of a failed row.
			got[i] = o.stdout + firstSkippedNote.ReplaceAllString(strings.NewReplacer(path, "FILE", read[i], "").Replace(o.stderr), "")
		}
		if got[0] != got[1] {
			t.Fatalf("%s %s\nwithout statistics:\n%s\nwith them:\n%s", source, flags, got[0], got[1])
		}
		if read[0] != read[1] {
			skips++
		}
	}
	if skips == 0 {
		t.Error("no query has skipped a row")
	}
}

func TestQuerySkipsRowGroups(t *testing.T) {
	t.Parallel()
	path := file(t, "rows.parquet", string(sortedFile(t, rand.New(rand.NewPCG(1, 0)))))
	for _, where := range []string{"id = 21", "id IN (21, 99)", "id BETWEEN 21 AND 21", "NOT (id < 21 OR id > 21)", "u32 = 2147483651",
		"d = DATE '2026-04-19'", "at = TIMESTAMP '2026-03-29 03:51:00'", "id = 21 AND 42 / id = 2"} {
		query(t, "SELECT id, name FROM '"+path+"' WHERE "+where, "").wantAnswer(t, "id,name;21,0", "of 4 read")
	}
	query(t, path, "--schema millis: timestamp --time millis --from 2026-03-29T07:05:00Z --select id").wantAnswer(t, "id;39", "of 4 read")
	query(t, path, "--time at --from 2027-01-01 --select id").wantAnswer(t, "id", "of 0 read", "from 2026-03-29T00:00:00Z to 2026-03-29T07:09:00Z")
	// Berlin has no 02:56, so this group's minimum becomes a later instant than its 03:07.
	query(t, path, "--zone Europe/Berlin --where wall == '2026-03-29T01:07:00Z' --select id").wantAnswer(t, "id;17")
	query(t, path, "--where id > 20 --select 1 % (id - 30)").want(t, 1, " 31")
	query(t, path, "--schema u64: int64 --where id == 1 --select u64").want(t, 1, "40", "18446744073709551615")
	query(t, path, "--where id == 1 --select u64").wantAnswer(t, "u64;1", "of 4 read")

	component := func(source, operator string) outcome {
		text := fmt.Sprintf("pipeline: p\nsources:\n  rows: {file: %q, format: parquet, %s}\noperators:\n  out: {from: rows, %s}\n", path, source, operator)
		return query(t, file(t, "p.yaml", text), "--node out --where id == 21 --select id")
	}
	component("schema: {id: int64}", "map: {id: id}").wantAnswer(t, "id;21", "of 4 read")
	component("schema: {id: int64, u32: int64}", "map: {id: u32, u32: id}").wantAnswer(t, "id", "of 0 read")
	component("schema: {id: int64}", "set: {id: 'id == 3 ? 21 : 0'}").wantAnswer(t, "id;21", "of 40 read")
	component("schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}", "filter: id > 20").wantAnswer(t, "id;21", "of 40 read")
	component("schema: {id: int64, name: string}, table: {key: name}", "filter: id < 24").wantAnswer(t, "id", "of 40 read")
	component("schema: {id: int64, gappy: int64}", "filter: id > 99 and gappy > 0").want(t, 1, "gappy", "null")
}
