package ask_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// tinyMemory holds about twenty hours of a history, and makes the blocks of its index a few records long.
const tinyMemory = 64 << 10

// byIndex counts the first queries after a restart that have fetched less than half of the topic.
const byIndex ask.Path = "blocks skipped by the file of times"

// condition is a part of a WHERE, with its model.
type condition struct {
	sql     string
	holds   func(sale) bool
	mayFail bool // holds is then false where it fails
}

func (c condition) and(other condition) condition {
	return condition{c.sql + " AND " + other.sql, func(s sale) bool { return c.holds(s) && other.holds(s) }, c.mayFail || other.mayFail}
}

func (c condition) or(other condition) condition {
	return condition{"(" + c.sql + " OR " + other.sql + ")", func(s sale) bool { return c.holds(s) || other.holds(s) }, c.mayFail || other.mayFail}
}

func since(hour int) condition {
	return condition{sql: fmt.Sprintf("window_start >= '%s'", hourText(hour)), holds: func(s sale) bool { return s.hour >= hour }}
}

func before(hour int) condition {
	return condition{sql: fmt.Sprintf("window_start < '%s'", hourText(hour)), holds: func(s sale) bool { return s.hour < hour }}
}

// trial is a query with the rows that the model expects, as lines of CSV.
type trial struct {
	ask.Query
	parameter string // of a session's statement
	want      []string
	mayFail   bool
}

// judge asks the same queries on every path, while a history grows.
type judge struct {
	*history
	tiny, ample *held.Store
	indexDir    string
	restarted   bool // the tiny store has not answered a query yet
	hours       int  // the length of the dashboard's range
	taken       map[ask.Path]int
}

// Every way to read a sink must give the rows of a simple model: all rows held, a range held, keys filtered while the
// topic is read, and the topic read whole.
func TestAllPathsGiveTheSameAnswers(t *testing.T) {
	taken := map[ask.Path]int{}
	paths := []ask.Path{ask.AllHeld, ask.RangeHeld, byIndex, ask.Filtered, ask.Plain}
	isUntried := func(path ask.Path) bool { return taken[path] == 0 }
	try := func(seed uint64) {
		for _, kind := range []string{openWindows, lastSales, closedWindows, events} {
			t.Run(fmt.Sprint(seed, " ", kind), func(t *testing.T) {
				onLog(t, func(f *fixture) {
					random := rand.New(rand.NewPCG(seed, uint64(len(kind))))
					j := &judge{history: newHistory(f, random, kind), ample: held.NewStore(1 << 30), indexDir: t.TempDir(), hours: 3, taken: taken}
					j.run(testseed.Size(15, 60))
				})
			})
		}
	}
	var last uint64
	for last = range testseed.Explore(testseed.Size(1, 4)) {
		try(last)
	}
	for more := uint64(1); more <= 3 && slices.ContainsFunc(paths, isUntried); more++ { // one seed can miss a rare path
		try(last + more)
	}
	t.Log(taken)
	for _, path := range paths {
		if isUntried(path) {
			t.Errorf("no query under the tiny limit took the path %q", path)
		}
	}
}

func (j *judge) run(steps int) {
	j.restart()
	j.advance(2)
	j.try(j.list(condition{sql: "true", holds: func(sale) bool { return true }}))
	for len(j.rows()) < 600 {
		j.advance(20)
	}
	for range 2 { // the second process has the index of the first
		j.restart()
		j.try(j.list(since(j.hour)))
	}
	grow := func() { j.advance(1 + j.random.IntN(5)) }
	changes := []func(){
		grow, grow, grow, grow, j.writeLate, j.writeLate, j.writeAhead, j.deleteRows, j.deleteRows,
		j.compact, j.trim, j.rewind, j.restore, j.restart, j.restart, j.damageIndex,
	}
	for range steps {
		for range 1 + j.random.IntN(2) {
			changes[j.random.IntN(len(changes))]()
		}
		for range 1 + j.random.IntN(2) {
			j.try(j.anyTrial())
		}
	}
}

// restart replaces the process that has the tiny limit.
func (j *judge) restart() {
	j.tiny, j.restarted = held.NewStore(tinyMemory), true
	j.tiny.IndexDir = j.indexDir
}

// damageIndex restarts after it has deleted, cut or changed the files of the index of times.
func (j *judge) damageIndex() {
	files, err := os.ReadDir(j.indexDir)
	j.must(err)
	for _, file := range files {
		path := filepath.Join(j.indexDir, file.Name())
		data, err := os.ReadFile(path)
		j.must(err)
		switch kind := j.random.IntN(3); {
		case kind == 0 || len(data) == 0:
			j.must(os.Remove(path))
		case kind == 1:
			j.must(os.Truncate(path, j.random.Int64N(int64(len(data)))))
		default:
			data[j.random.IntN(len(data))] ^= 1 << j.random.IntN(8)
			j.must(os.WriteFile(path, data, 0o600))
		}
	}
	j.restart()
}

func (j *judge) anyRange() condition {
	switch j.random.IntN(6) {
	case 0: // in the past
		from := j.random.IntN(j.hour + 1)
		return since(from).and(before(from + 1 + j.random.IntN(6)))
	case 1: // it grows until it does not fit
		j.hours = j.hours * 2 % 61
	case 2:
		from := j.hour - j.hours
		return since(from).and(before(j.hour + 1))
	}
	return since(j.hour - j.hours)
}

func (j *judge) anyKey() condition {
	a, b := j.anySale(0), j.anySale(0)
	all := []condition{
		{sql: fmt.Sprintf("customer = '%s'", a.customer), holds: func(s sale) bool { return s.customer == a.customer }},
		{sql: fmt.Sprintf("upper(customer) NOT LIKE '%%%c'", a.customer[1]), holds: func(s sale) bool { return s.customer != a.customer }},
		{sql: fmt.Sprintf("customer IN ('%s', NULL, '%s')", a.customer, b.customer), holds: func(s sale) bool { return s.customer == a.customer || s.customer == b.customer }},
		{sql: fmt.Sprintf("NOT (shop <> %d OR customer < '%s')", a.shop, a.customer), holds: func(s sale) bool { return s.shop == a.shop && s.customer >= a.customer }},
		{sql: fmt.Sprintf("shop = %d", a.shop), holds: func(s sale) bool { return s.shop == a.shop }},
	}
	return all[j.random.IntN(len(all))]
}

func (j *judge) anyCondition() condition {
	sold := condition{sql: "sold > 9", holds: func(s sale) bool { return s.sold > 9 }}
	failsOnKey := condition{"2 / shop = 1", func(s sale) bool { return s.shop == 2 }, true}
	failsOnValue := condition{ // for one customer, so that a condition on the key could hide it
		"20 / CASE WHEN customer = 'c0' THEN sold ELSE 20 END = 1", func(s sale) bool { return s.customer != "c0" || s.sold > 10 }, true,
	}
	fallible := []condition{failsOnKey, failsOnValue}[j.random.IntN(2)]
	all := []condition{
		j.anyKey(), sold.and(j.anyKey()), j.anyKey().or(sold), j.anyKey().and(sold).or(j.anyKey()), j.anyKey().and(j.anyRange()),
		j.anyKey().and(fallible), fallible.and(j.anyKey()), fallible.and(j.anyRange()), j.anyRange().and(sold), j.anyRange().or(sold),
	}
	if j.random.IntN(2) == 0 {
		return j.anyRange()
	}
	return all[j.random.IntN(len(all))]
}

const listed = "customer, shop, window_start, sold"

// lines returns the rows that pass a condition, with the columns listed.
func (j *judge) lines(c condition) (lines []string) {
	for _, s := range j.rows() {
		if c.holds(s) {
			lines = append(lines, fmt.Sprintf("%s,%d,%s,%d", s.customer, s.shop, hourText(s.hour), s.sold))
		}
	}
	return lines
}

func (j *judge) list(c condition) trial {
	return trial{Query: ask.Query{SQL: "SELECT " + listed + " FROM p.t WHERE " + c.sql}, want: j.lines(c), mayFail: c.mayFail}
}

func (j *judge) anyTrial() trial {
	c, customer := j.anyCondition(), j.anySale(0).customer
	ofCustomer := condition{sql: "customer = $1", holds: func(s sale) bool { return s.customer == customer }}
	t := j.list(c)
	switch j.random.IntN(12) {
	case 0:
		t.SQL, t.want = "SELECT count(*) FROM p.t WHERE "+c.sql, []string{fmt.Sprint(len(t.want))}
	case 1: // a key column and a value swap their names
		t = j.list(condition{holds: func(s sale) bool { return s.sold > 9 && s.shop == 1 }})
		t.SQL = "SELECT customer, sold, window_start, shop FROM (SELECT customer, sold AS shop, window_start, shop AS sold FROM p.t LIMIT ALL) x WHERE shop > 9 AND sold = 1"
	case 2: // two readers
		other := j.list(j.anyCondition())
		t.SQL, t.want = t.SQL+" UNION ALL "+other.SQL, append(t.want, other.want...)
		t.mayFail = t.mayFail || other.mayFail
	case 3: // the condition holds only for the partners
		t.SQL = "SELECT count(*), count(b.sold) FROM p.t a LEFT JOIN (SELECT DISTINCT 1 AS sold, shop FROM p.t WHERE " + c.sql + ") b ON a.shop = b.shop"
		t.want = []string{fmt.Sprint(len(j.rows()), ",", j.countWithPartner(c))}
	case 4:
		t = j.list(ofCustomer.and(c))
		t.parameter = customer
	case 5:
		t = j.list(ofCustomer)
		t.Query = ask.Query{Source: "p:t", Select: strings.Split(listed, ", "), Match: fmt.Sprintf(`{"customer": %q}`, customer)}
	case 6: // as a chart asks
		from := j.hour - j.random.IntN(12)
		t = j.list(since(from).and(before(from + 6)))
		t.Query = ask.Query{Source: "p:t", Select: strings.Split(listed, ", "), From: hourText(from), To: hourText(from + 6), Skew: "unlimited"}
	}
	return t
}

func (j *judge) countWithPartner(c condition) (count int) {
	rows, matched := j.rows(), map[int]bool{}
	for _, s := range rows {
		matched[s.shop] = matched[s.shop] || c.holds(s)
	}
	for _, s := range rows {
		if matched[s.shop] {
			count++
		}
	}
	return count
}

// outcome is what must not depend on the path.
type outcome struct {
	rows     string
	failed   bool
	openFrom time.Time
}

// try compares the answer on each path with the model. The model does not know where an expression fails, nor which
// windows are open, so the topic that is read whole decides that.
func (j *judge) try(t trial) {
	j.Helper()
	j.cluster.fetched.Store(0)
	want, _ := j.answer(t, nil, true)
	topicBytes := j.cluster.fetched.Swap(0)
	slices.Sort(t.want)
	if rows := strings.Join(t.want, "\n"); !want.failed && want.rows != rows {
		j.Fatalf("%+v\nthe topic gives:\n%s\nthe model gives:\n%s", t.Query, want.rows, rows)
	}
	for _, memory := range []*held.Store{j.tiny, j.ample, nil} {
		got, path := j.answer(t, memory, false)
		if got != want {
			j.Fatalf("%+v\nwith %s: %+v\nread whole: %+v", t.Query, path, got, want)
		}
		if memory == j.tiny && !got.failed {
			j.count(path, topicBytes)
		}
	}
	j.restarted = false
}

// count records the path of the last query under the tiny limit.
func (j *judge) count(path ask.Path, topicBytes int64) {
	const leastRowBytes = 110
	if path == ask.RangeHeld && len(j.rows())*leastRowBytes <= tinyMemory { // the store may have the other rows too
		return
	}
	j.taken[path]++
	if path == ask.RangeHeld && j.restarted && j.cluster.fetched.Load() < topicBytes/2 {
		j.taken[byIndex]++
	}
}

func (j *judge) answer(t trial, memory *held.Store, whole bool) (outcome, ask.Path) {
	j.Helper()
	env := ask.Env{Cluster: j.cluster, Memory: memory, TempDir: j.TempDir()}
	if t.parameter != "" {
		env.Session = &ask.Session{Parameters: []*syntax.Parameter{{Text: t.parameter}}}
	}
	plan, err := ask.Topic(j.Context(), t.Query, env)
	j.must(err)
	if whole {
		j.must(plan.ReadAll())
	}
	var text bytes.Buffer
	summary, err := plan.Run(j.Context(), ask.NewWriter(&text, "csv", false, nil))
	if err != nil && t.mayFail && strings.Contains(err.Error(), "division by zero") {
		return outcome{failed: true}, plan.Path()
	}
	j.must(err)
	lines := strings.Fields(strings.ReplaceAll(text.String(), ".000Z", "Z"))[1:]
	slices.Sort(lines)
	return outcome{rows: strings.Join(lines, "\n"), openFrom: summary.Range.OpenFrom}, plan.Path()
}
