package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// addNames finds the stable names of the present file's nodes. Release ce40516 recorded no names, so its last epoch is
// assumed to have had all of these nodes, and the sources that have positions.
func addNames(ctx context.Context, p *Pipeline) (err error) {
	r := p.Record
	if p.names, err = committed.NameNodes(p.Plan.Graph, r.Names, r.Dropped); err != nil || r.Names != nil {
		return err
	}
	r.Names, _ = committed.NameNodes(p.Plan.Graph, nil, r.Dropped) // a copy of p.names
	sources := r.Names.Owners(dsl.Source)
	for key := range p.Records {
		rest, isSplit := strings.CutPrefix(key, "split/")
		if as, _, _ := strings.Cut(rest, "/"); isSplit && sources[as] == "" && r.Names[dsl.Source.String()][as].As == "" {
			name := r.Names[dsl.Source.String()][as]
			name.As = as
			r.Names[dsl.Source.String()][as] = name
		}
	}
	if err := p.readLayouts(ctx); err != nil {
		return err
	}
	// Such state may be left from an even older run, and an unchanged pipeline must start.
	for _, as := range slices.Sorted(maps.Keys(p.layouts)) {
		if r.Names.Owners(dsl.Operator)[as] == "" && len(p.layouts[as]) > 0 {
			p.Warn(fmt.Sprintf("the state of operator %s is lost: no operator in the file uses it; if it has another name now, give that operator `was: %[1]s`", as))
		}
	}
	return nil
}

// dropTablesOfJoins drops the tables that release 01e7e26 kept for a source, only to feed stateless operators before a
// join. These operators now run on the source's changes, and the join holds the table.
func dropTablesOfJoins(_ context.Context, p *Pipeline) error {
	if p.hadFingerprints() {
		return nil
	}
	operators, has := p.Record.Names[dsl.Operator.String()], p.names.Owners(dsl.Operator)
	for source := range p.Plan.Tables {
		for _, name := range []string{source.Name + ".table", source.Was + ".table"} {
			if stored, had := operators[name]; had && has[stored.As] == "" {
				p.Record.Dropped = append(p.Record.Dropped, stored.As)
				delete(operators, name)
			}
		}
	}
	return nil
}

// hadFingerprints is false for the releases ce40516 and 01e7e26.
func (p *Pipeline) hadFingerprints() bool {
	var old struct{ Fingerprints json.RawMessage }
	return p.Old(committed.EpochKey, &old) != nil || old.Fingerprints != nil
}

// UnrecordedTopics returns the topics that belong to a pipeline although its last record, of any format, does not show
// that. Release ce40516 recorded no operators, and so nothing that implies a changelog.
func UnrecordedTopics(pipeline string, last *committed.Record) []string {
	if last.Format == 0 && last.Epoch > 0 && last.Names == nil {
		return []string{pipeline + topicname.ChangelogSuffix}
	}
	return nil
}
