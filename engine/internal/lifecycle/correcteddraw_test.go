package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // the model's zones come neither from the machine nor from the product
)

// clockChanges has moments at which a zone has entered or left daylight saving time.
var clockChanges = []struct {
	zone string
	at   time.Time
}{
	{"Europe/Berlin", time.Date(2000, 3, 26, 1, 0, 0, 0, time.UTC)},
	{"Europe/Berlin", time.Date(2000, 10, 29, 1, 0, 0, 0, time.UTC)},
	{"America/New_York", time.Date(2000, 4, 2, 7, 0, 0, 0, time.UTC)},
	{"Australia/Lord_Howe", time.Date(2000, 3, 25, 15, 0, 0, 0, time.UTC)},
}

// A correctionDrawer draws a scenario of law 18.
type correctionDrawer struct {
	*disorderDrawer
	batch batchLaw
	zone  string // a line of the file, if its query needs a zone
}

func drawCorrections(seed uint64) disorderScenario {
	d := &correctionDrawer{disorderDrawer: newDisorderDrawer(seed, 18)}
	d.ages = []time.Duration{2 * time.Second, 10 * time.Second, time.Minute, time.Hour}
	d.batch = batchLaw{first: newestRows{}, topics: map[string][]tableStep{}}
	window, hasWindow := batchWindow{}, !d.oneIn(6)
	if hasWindow {
		window = d.drawWindow()
		d.batch.first = window
	}
	sources, from := "", "in0"
	switch n := d.IntN(8); {
	case n == 0:
		sources = d.drawWriter()
	case n == 1 && !window.inSQL:
		d.input.sources = []string{"in0", "in1"}
		sources = d.unboundSource(d.input.connector("in0")) + fmt.Sprintf("  in1: {%s, event_time: {field: at, out_of_order: 1s}}\n", d.input.connector("in1"))
		from = "[in0, in1]"
	default:
		sources = d.unboundSource(d.input.connector("in0"))
		d.input.ties = hasWindow && !d.input.inFiles
	}
	d.drawMain(sources, from)
	d.drawSteps(awaitLaw(showTime))
	if d.oneIn(10) {
		d.then(readAsStream{"main-out"})
	}
	d.law = d.batch
	return d.disorderScenario
}

// unboundSource returns the line of a source that does not ask for final results.
func (d *correctionDrawer) unboundSource(connector string) string {
	return fmt.Sprintf("  in0: {%s, event_time: %s}\n", connector, pick(d.drawer, "at", "at", "{field: at}", "{field: at, max_ahead: 20000h}"))
}

func (d *correctionDrawer) drawWindow() batchWindow {
	size := pick(d.drawer, 2*time.Second, 10*time.Second, time.Minute)
	b := batchWindow{kind: pick(d.drawer, "tumbling", "tumbling", "hopping", "session"), size: size, slide: size, inSQL: d.oneIn(3)}
	b.by = pick(d.drawer, nil, []string{"k"}, []string{"k"}, []string{"g"}, []string{"k", "g"})
	b.onChange = b.kind != "hopping" && d.oneIn(6)
	switch {
	case b.kind == "hopping":
		b.size *= pick[time.Duration](d.drawer, 2, 3)
	case b.kind == "tumbling" && d.oneIn(3):
		d.drawDays(&b)
	}
	if b.kind != "session" && !b.inSQL && d.oneIn(3) {
		b.offset = time.Second
		if b.zone != nil {
			b.offset = 6 * time.Hour
		}
	}
	b.calls = slices.Clone(batchCalls[:2])
	for _, c := range batchCalls[2:] {
		if d.oneIn(3) && (c.sql != "" || !b.inSQL) {
			b.calls = append(b.calls, c)
		}
	}
	return b
}

// drawDays makes the windows calendar days, and lets the scenario begin soon after a change of their clock.
func (d *correctionDrawer) drawDays(b *batchWindow) {
	change := pick(d.drawer, clockChanges...)
	b.zone = must(time.LoadLocation(change.zone))
	d.age = change.at.Sub(origin.Add(oneDay)) + d.upTo(oneDay)
	d.ages = []time.Duration{oneDay, oneDay, 2 * oneDay}
	if b.inSQL {
		d.zone = fmt.Sprintf("zone: %s\n", change.zone)
	}
}

// drawWriter adds a pipeline that copies the input, and returns its reader's source.
func (d *correctionDrawer) drawWriter() string {
	d.addCopier(pick(d.drawer, "", ", event_time: at"))
	return d.unboundSource("topic: copies, " + disorderSchema)
}

// drawMain adds the pipeline that makes the first table, and perhaps one that reads its result.
func (d *correctionDrawer) drawMain(sources, from string) {
	operators := fmt.Sprintf("  op0: {%s}\n", d.batch.first.yaml(from))
	t := d.batch.first.table(nil)
	var steps []tableStep
	for i := range pick(d.drawer, 0, 0, 1, 1, 2) {
		step := pick[tableStep](d.drawer, oddCounts{}, tripledCounts{}, topCounts{}, d.drawTotal(t))
		if slices.Contains(t.columns, "rank") || t.key == nil {
			break
		}
		operators += fmt.Sprintf("  op%d: {from: op%d, %s}\n", i+1, i, step.yaml(t.key))
		steps = append(steps, step)
		t = step.apply(t)
	}
	d.batch.topics["main-out"] = steps
	d.addFile("main", fmt.Sprintf("%ssources:\n%soperators:\n%ssinks:\n  out: {from: op%d, topic: main-out}\n", d.zone, sources, operators, len(steps)))
	if t.key != nil && d.oneIn(4) {
		d.drawReader(t)
	}
}

func (d *correctionDrawer) drawTotal(t batchTable) totalCounts {
	if len(t.key) == 0 || d.oneIn(3) {
		return totalCounts{}
	}
	return totalCounts{[]string{pick(d.drawer, t.key...)}}
}

// drawReader adds a pipeline that adds up the table in main-out.
func (d *correctionDrawer) drawReader(t batchTable) {
	const body = `sources:
  rows: {topic: %s, schema: {%s, n: int64, m: int64}, table: {key: %s}}
operators:
  total: {from: rows, %s}
sinks:
  out: {from: total, topic: reader-out}
`
	types := map[string]string{"k": "string", "g": "int64", "rank": "int64", "window_start": "timestamp"}
	var columns []string
	for _, name := range t.key {
		columns = append(columns, name+": "+types[name])
	}
	topic := "main-out"
	if d.oneIn(2) {
		topic = "{name: main-out, key_format: json}"
		main := &d.files[len(d.files)-1]
		main.text = strings.Replace(main.text, "topic: main-out", "topic: "+topic, 1)
	}
	total := d.drawTotal(t)
	d.batch.topics["reader-out"] = append(slices.Clone(d.batch.topics["main-out"]), total)
	d.addFile("reader", fmt.Sprintf(body, topic, strings.Join(columns, ", "), flow(t.key), total.yaml(t.key)))
}
