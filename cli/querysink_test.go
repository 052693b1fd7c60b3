package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func (p *queriedPipeline) edit(from, to string, flags ...string) {
	p.t.Helper()
	if !strings.Contains(p.text, from) {
		p.t.Fatalf("the file lacks %q", from)
	}
	p.text = strings.ReplaceAll(p.text, from, to)
	p.run(flags...)
}

// command runs a command on the pipeline's server. FILE stands for its file.
func (p *queriedPipeline) command(words string) outcome {
	p.t.Helper()
	args := append(strings.Fields(strings.Replace(words, "FILE", file(p.t, "p.yaml", p.text), 1)), "-b", p.addr)
	o := millrace(p.t, "", args...)
	o.want(p.t, 0)
	return o
}

// want checks the answer to a query. Its notes must hold all of the given texts, and no other doubt.
func (p *queriedPipeline) want(source, flags, lines string, notes ...string) {
	p.t.Helper()
	o := query(p.t, source, strings.TrimSpace("--brokers "+p.addr+" "+flags))
	o.wantAnswer(p.t, lines, notes...)
	for _, doubt := range []string{"incomplete", "figures can be wrong", "older records lack", "left out", "no stable key", "known to hold"} {
		if strings.Contains(o.stderr, doubt) && !strings.Contains(strings.Join(notes, "\n"), doubt) {
			p.t.Errorf("%s %s has the note %q:\n%s", source, flags, doubt, o.stderr)
		}
	}
}

// editOutputs replaces the description of each sink.
func (p *queriedPipeline) editOutputs(change func(sink map[string]any)) {
	p.t.Helper()
	o := millrace(p.t, "", "query", "p.pipeline-status", "-b", p.addr, "--where", `record_key == "outputs"`, "--schema", "sinks: json, charts: json, zone: string|null",
		"--select", "sinks, charts, zone", "--skip-errors", "-o", "json")
	var record struct {
		Zone   string           `json:"zone"`
		Sinks  []map[string]any `json:"sinks"`
		Charts []any            `json:"charts"`
	}
	if err := json.Unmarshal([]byte(o.stdout), &record); err != nil {
		p.t.Fatalf("%v:\n%s%s", err, o.stdout, o.stderr)
	}
	for _, sink := range record.Sinks {
		change(sink)
	}
	value, _ := json.Marshal(record)
	p.send("p.pipeline-status", "outputs "+string(value))
}

// send writes records, each as its key, a space and its value.
func (p *queriedPipeline) send(topic string, records ...string) {
	p.t.Helper()
	millrace(p.t, strings.Join(records, "\n")+"\n", "produce", topic, "-K", " ", "-b", p.addr).want(p.t, 0)
}

const queriedRows = "pipeline: p\nsources:\n  in: {topic: {name: in, end: latest}, schema: {city: string, n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}\n"

// After an edit, a query failed at records that a refresh had replaced, or exchanged the values of CSV.
func TestQueryDecodesEachRecordByItsVersion(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+`operators:
  shaped: {from: in, map: {city: city, code: '"x"', n: n}}
  totals: {from: in, aggregate: {by: city, compute: {late: 'sum(n) where hour(at) > 5'}}}
sinks:
  rows: {from: shaped, topic: hours, format: csv}
  table: {from: totals, topic: table}
`)
	p.produce("lima 01", "oslo 06")
	p.run()
	p.produce("pisa 07")
	p.text = strings.Replace(p.text, "sum(n) where hour(at) > 5", "(sum(n) where hour(at) > 5) ?? 0", 1)
	p.edit(`{city: city, code: '"x"', n: n}`, `{code: '""', city: city, n: n / 2}`, "--rebuild-state", "all")
	p.want("p:rows", "--order city", "code,city,n;x,lima,1;x,oslo,1;\"\",pisa,0.5")
	p.want("p:table", "--select city, ten: 10 * late", "city,ten;lima,0;oslo,10;pisa,10")

	p.produce("rome 08")
	p.text = strings.Replace(p.text, "?? 0'", "?? 0', rows: count()", 1)
	p.text = strings.Replace(p.text, "format: csv", "format: json", 1)
	p.edit(`code: '""'`, "code: 7, at: at", "--rebuild-state", "all")
	p.want("p:rows", "--select city, code, n --order city", "city,code,n;lima,,1;oslo,,1;pisa,,0.5;rome,7,0.5", "older records lack code")
	p.want("SELECT city, CODE FROM 'p:table' JOIN 'p:rows' USING (city) ORDER BY 1", "", "city,code;lima,;oslo,;pisa,;rome,7", "older records lack code")
	p.want("p:rows", "--compute n: sum(n)", "n;3")
	p.want("p:table", "--compute rows: sum(rows)", "rows;4")
}

// The topics of earlier releases come without versions.
func TestQueryOfRecordsOfUnknownVersions(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+"operators: {totals: {from: in, aggregate: {by: city, compute: {n: count()}}}}\nsinks: {table: {from: totals, topic: table}}\n")
	p.command("topic create table -p 1 -c cleanup.policy=compact")
	p.send("table", `lima {"city":"lima","n":null}`, `oslo {"city":"oslo","n":"many"}`)
	p.produce("lima 01", "oslo 02")
	p.run("--drop-state", "table")
	p.want("p:table", "", "city,n;lima,1;oslo,1")
	p.send("table", `pisa {"city":"pisa"}`)
	p.want("p:table", "", "city,n;lima,1;oslo,1;pisa,", "older records lack n")
	p.want(`SELECT t.* FROM 'p:table' t LEFT JOIN "in" USING (city) ORDER BY 1`, "", "city,n;lima,1;oslo,1;pisa,", "older records lack n")
	p.want("p:table", "--select city", "city;lima;oslo;pisa")
	p.send("table", `rome {"city":"rome","n":"few"}`)
	query(t, "p:table", "--brokers "+p.addr).want(t, 1, "field n")
}

func TestQueryOfFormatsWithSchemas(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	text := queriedRows + "operators: {shaped: {from: in, map: {city: city, zero: n - 1, none: '\"\"'}}}\nsinks:\n"
	formats := []string{"avro", "protobuf", "json_schema"}
	for _, format := range formats {
		text += fmt.Sprintf("  %s: {from: shaped, topic: %[1]s, format: %[1]s}\n", format)
	}
	p := newQueriedPipeline(t, text)
	p.produce("lima 01")
	p.run()
	for _, format := range formats {
		p.want("p:"+format, "--select city, zero, empty: none == ''", "city,zero,empty;lima,0,true")
	}
	p.produce("oslo 02")
	p.edit(", format: protobuf", "")
	p.want("p:protobuf", "--select city, zero --order city", "city,zero;lima,0;oslo,0")
}

// A chart of 90 days showed what retention had left, and a table lost its quiet rows, both without a word.
func TestSinksWhoseTopicsDeleteRecords(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+`operators:
  hourly: {from: in, aggregate: {window: {tumbling: 1h}, compute: {n: sum(n)}}}
  live: {from: in, aggregate: {window: {tumbling: 1h}, compute: {n: sum(n)}, emit: on_change}}
  totals: {from: in, aggregate: {by: city, compute: {n: sum(n)}}}
sinks:
  short: {from: hourly, topic: short}
  table: {from: totals, topic: table}
  open: {from: live, topic: open}
charts:
  month: {from: short, show: line, y: n, last: 30d}
`)
	p.command("topic create -p 1 short")
	p.command("topic create -p 1 open")
	p.command("topic create -p 1 table -c retention.ms=604800000")
	const remedy = "config set topic/table cleanup.policy=compact"
	p.produce("lima 01", "oslo 02", "oslo 03", "oslo 04", "pisa 05")
	path := file(t, "p.yaml", p.text)
	millrace(t, "", "lint", path, "--connect", "-b", p.addr).want(t, exitUsage, remedy)
	millrace(t, "", "plan", path, "-b", p.addr).want(t, exitFailed, remedy)
	millrace(t, "", "run", path, "--data", p.data, "-b", p.addr).want(t, exitFailed, remedy)
	p.command("config unset topic/table retention.ms") // a compacted topic could not be trimmed below
	p.run()

	p.command("topic trim short --before 1")
	const deleted = "incomplete: topic short has deleted its oldest records"
	p.want("p:short", "--compute n: sum(n)", "n;3", deleted)
	p.want("p:short", "--compute n: sum(n) --from 2026-01-01T02:00:00Z", "n;3", deleted, "up to 2026-01-01T02:00:00Z")
	p.want("p:short", "--compute n: sum(n) --from 2026-01-01T03:00:00Z", "n;2")
	p.want("p:short", "--select n --order window_start desc --limit 2", "n;1;1")
	p.want("short", "--records --compute n: sum(n)", "n;3", deleted)

	p.command("topic trim table open --before end")
	p.want("p:table", "", "city,n", "incomplete: topic table", "start the pipeline again")
	p.command("plan FILE").want(t, 0, "its topic has deleted records")
	p.command(remedy)
	p.run()
	p.want("p:table", "", "city,n;lima,1;oslo,3;pisa,1")
	if o := p.command("plan FILE"); strings.Contains(o.stdout+o.stderr, "deleted") || strings.Contains(o.stderr, remedy) {
		t.Errorf("after the remedies:\n%s%s", o.stdout, o.stderr)
	}
	p.want("p:open", "--select n", "n", "incomplete: topic open") // its closed windows take a backfill
	p.run("--rebuild-state", "open")
	p.want("p:open", "--compute n: sum(n)", "n;5")
}

// The range of a table by day applied to the time of writing.
func TestQueryNamesAGuessedTime(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+`operators:
  days: {from: in, aggregate: {by: {day: date(at)}, compute: {n: sum(n)}}}
  totals: {from: in, aggregate: {by: city, compute: {n: sum(n)}}}
sinks: {days: {from: days, topic: days}, totals: {from: totals, topic: totals}}
`)
	p.produce("lima 01")
	p.run()
	p.want("p:days", "--from 2026-01-01 --to 2026-01-02", "day,n;2026-01-01,1")
	p.want("p:days", "--from 2026-01-02", "day,n")
	p.want(file(t, "p.yaml", p.text), "--node days --from 2026-01-01 --to 2026-01-02", "day,n;2026-01-01,1")
	p.want("p:totals", "", "city,n;lima,1")
	p.want("p:totals", "--from 2026-01-02", "city,n;lima,1", "known to hold the event time, so the time is that of writing; choose another with --time")
}

func TestQueryNotesLosses(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+"sinks: {ending: {from: in, topic: ending}, lasting: {from: in, topic: lasting}}\n")
	p.produce("lima 01", "lima 03")
	p.run()
	p.editOutputs(func(sink map[string]any) {
		const twoOClock = 1767232800_000_000
		sink["losses"] = []any{map[string]any{"operator": "daily", "columns": []string{"revenue"}, "cause": "it was added", "since": twoOClock, "ends": sink["name"] == "ending"}}
	})
	const note = "incomplete: revenue of daily counts only rows since 2026-01-01T02:00:00Z, because it was added"
	p.want("p:ending", "--select n", "n;1;1", note)
	p.want("p:ending", "--select n --from 2026-01-01T01:30:00Z", "n;1", note)
	p.want("p:ending", "--select n --from 2026-01-01T02:00:00Z", "n;1")
	p.want("p:lasting", "--select n --from 2026-01-01T02:00:00Z", "n;1", note)
}

// Four hours are in the topic, and only the last one's input is left.
func TestQueryOfResultsThatAreOlderThanTheirInput(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, queriedRows+`operators:
  live: {from: in, aggregate: {window: {tumbling: 1h}, compute: {n: sum(n)}, emit: on_change}}
  shown: {from: live, map: {window_start: window_start, n: n, final: final}}
sinks:
  open: {from: shown, topic: open, format: csv}
`)
	p.command("topic create open -p 1")
	p.produce("lima 01", "lima 02", "oslo 02", "lima 03", "lima 04", "oslo 04")
	p.run()
	p.command("topic trim in --before 4")
	p.text += "  late: {from: added, topic: late}\n"
	p.text = strings.Replace(p.text, "sinks:", "  added: {from: in, aggregate: {compute: {n: count()}}}\nsinks:", 1)
	p.edit("n: n, final: final", "final: final, twice: 2 * n, n: n", "--rebuild-state", "all")
	p.want("p:open", "--select n, twice", "n,twice;1,;2,;1,;2,4", "older records lack twice", "incomplete: open counts only rows since 2026-01-01T04:00:00Z")
	p.want("p:open", "--select n, twice --from 2026-01-01T04:00:00Z", "n,twice;2,4")
	p.want("p:late", "--select n", "n;2", "incomplete: added counts only rows since")
	p.want("p:late", "--select n --from 2026-01-01T04:00:00Z --time record_time", "n;2", "incomplete: added")

	p.command("topic trim open --before 1")
	p.run("--rebuild-state", "all") // it cannot bring the first hour back
	p.want("p:open", "--compute n: sum(n)", "n;5", "incomplete: ")
}
