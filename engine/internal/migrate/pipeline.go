package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Pipeline is what a pipeline has stored, on its way to the present format. The steps change it in place.
type Pipeline struct {
	Plan   *plan.Plan        // of the present file, which may have been edited since the last epoch
	Record *committed.Record // the last epoch, with its delta applied
	Layout *layout.Layout    // nil if the pipeline has never been distributed
	// Records holds all other records of the splits topic. A value is replaced, never changed.
	Records committed.Records

	log       *committed.Log
	stored    committed.Records
	names     committed.StableNames              // of the present file's nodes; set by addNames
	layouts   map[string]map[int32]*layoutRecord // by stable name and partition; see readLayouts
	changelog []committed.ChangelogRecord
	warnings  []string
	refusals  []committed.Refusal
}

func newPipeline(log *committed.Log, of *plan.Plan, stored committed.Records) (*Pipeline, error) {
	p := &Pipeline{Plan: of, Record: new(committed.Record), Records: maps.Clone(stored), log: log, stored: stored}
	for _, key := range []string{committed.EpochKey, committed.DeltaKey, committed.LayoutKey} {
		delete(p.Records, key)
	}
	if err := errors.Join(p.Old(committed.EpochKey, p.Record), p.Old(committed.LayoutKey, &p.Layout)); err != nil {
		return nil, err
	}
	return p, p.Record.ApplyDelta(stored[committed.DeltaKey])
}

// Old decodes the JSON that is stored under a key of the splits topic, if there is any. A step uses it to read the
// fields that the present types lack.
func (p *Pipeline) Old(key string, into any) error {
	if p.stored[key] == nil {
		return nil
	}
	if err := json.Unmarshal(p.stored[key], into); err != nil {
		return fmt.Errorf("record %q of the splits topic: %w", key, err)
	}
	return nil
}

// StableName returns the name under which a node's state and positions are stored.
func (p *Pipeline) StableName(n *dsl.Node) string { return p.names[n.Kind.String()][n.Name].As }

// Had reports whether a node of the present file was in the last epoch.
func (p *Pipeline) Had(n *dsl.Node) bool { return p.Record.Names.Owners(n.Kind)[p.StableName(n)] != "" }

// Epoch returns an Epoch that has loaded the records as they are now. It has the present file's fingerprints.
func (p *Pipeline) Epoch() (*committed.Epoch, error) {
	records, err := p.encode()
	if err != nil {
		return nil, err
	}
	recorded, err := records.Decode()
	if err != nil {
		return nil, err
	}
	last := committed.NewEpoch(p.Plan)
	_, err = last.Load(recorded)
	return last, err
}

// Append adds a record to the changelog, in the migration's transaction. It retains key and value.
func (p *Pipeline) Append(partition int32, key, value []byte) {
	p.changelog = append(p.changelog, committed.ChangelogRecord{Partition: partition, Key: key, Value: value})
}

// Warn adds a warning that `millrace plan` and the migrating run print.
func (p *Pipeline) Warn(text string) { p.warnings = append(p.warnings, text) }

// Refuse keeps `millrace plan` and a run from accepting the pipeline, unless --rebuild-state names the operator.
func (p *Pipeline) Refuse(operator, text string) {
	p.refusals = append(p.refusals, committed.Refusal{Operator: operator, Text: text})
}

// setField replaces one field in the JSON of a record.
func (p *Pipeline) setField(key, name string, value any) (err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(p.Records[key], &fields); err != nil {
		return fmt.Errorf("record %q of the splits topic: %w", key, err)
	}
	if fields[name], err = json.Marshal(value); err == nil {
		p.Records[key], err = json.Marshal(fields)
	}
	return err
}

// encode returns all records, marked with the present format.
func (p *Pipeline) encode() (all committed.Records, err error) {
	all, record := maps.Clone(p.Records), *p.Record
	record.Format = committed.Format
	record.Records = max(record.Records+countPositions(all)-countPositions(p.stored), 0)
	all[committed.FormatKey] = []byte("{}")
	if all[committed.EpochKey], err = json.Marshal(record); err == nil && p.Layout != nil {
		all[committed.LayoutKey], err = json.Marshal(p.Layout)
	}
	return all, err
}

// countPositions counts the records that committed.Record.Records covers.
func countPositions(all committed.Records) (n int) {
	for key := range all {
		kind, rest, _ := strings.Cut(key, "/")
		if (kind == "split" || kind == "mark" || kind == "sink") && !strings.HasPrefix(rest, "/") {
			n++
		}
	}
	return n
}
