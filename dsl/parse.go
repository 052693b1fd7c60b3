package dsl

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/text/bom"
	"github.com/millrace/millrace/operators/spec"
)

// Load reads a pipeline file, and the files that it uses; "-" is standard input. It returns validation errors as
// spec.Errors, in file order.
func Load(path string, catalog Catalog) (*Graph, error) {
	if catalog.ReadFile == nil {
		catalog.ReadFile = ReadFile
	}
	in, name := io.Reader(os.Stdin), path
	if path == "-" {
		name = "<stdin>"
	} else {
		f, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("pipeline file %s does not exist: %w", path, err)
		} else if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return Parse(name, text, catalog)
}

// Parse reads a pipeline from text, using name as the file name in positions. It returns all
// errors at once as spec.Errors. Nodes downstream of an invalid one are not checked, since
// their input schema is unknown.
//
// The text can use other files only if the catalog has ReadFile. Their paths start at the folder of name.
func Parse(name string, text []byte, catalog Catalog) (*Graph, error) {
	catalog = catalog.orDefault() // so that parseAs has the same secrets and used files
	g, err := parse(name, text, catalog, variant{})
	if err == nil {
		text := slices.Clone(text)
		g.parseAs = func(variant variant) (*Graph, error) { return parse(name, text, catalog, variant) }
	}
	return g, err
}

func parse(name string, text []byte, catalog Catalog, variant variant) (*Graph, error) {
	catalog = catalog.orDefault()
	text = bom.Decode(text)
	r := &reader{
		file:    newFile(name, text, catalog),
		catalog: catalog,
		graph:   &Graph{Path: name, files: catalog.files},
		byName:  map[string]*draft{},
		sinks:   map[string]*draft{},

		unknownPorts: map[*spec.Error]unknownPort{},
	}
	r.variant, r.partial = variant, catalog.part != nil
	t := parseTree(r.file, text)
	if r.partial {
		catalog.part.hadSinks = r.hadSinks
	}
	if t != nil {
		r.document(t)
	}
	if tables := r.explainUndeclared(); tables != nil {
		r.graph.hidden = r.hidden
		return nil, &dbcopy.UndeclaredError{Errors: r.sorted(), Tables: tables, Hide: r.graph.Hide}
	}
	if r.count > 0 {
		return nil, r.sorted()
	}
	r.graph.Variables = slices.Compact(slices.Sorted(slices.Values(r.variables)))
	r.graph.hidden, r.graph.getenv = r.hidden, catalog.Getenv
	r.graph.Used, r.graph.expansion = slices.Sorted(maps.Keys(r.used)), hashExpansion(t)
	if !r.expanded {
		r.graph.text, r.graph.excerpts = text, excerpts(text, t, r.secrets)
		return r.graph, nil
	}
	r.graph.excerpts = expandedExcerpts(t, r.secrets)
	var err error
	if r.graph.text, err = encodeYAML(t.node(nil)); err != nil {
		return nil, fmt.Errorf("expand %s: %w", name, err)
	}
	return r.graph, nil
}

// reader turns one file into a Graph, in this order: keys and values, references,
// the order of nodes, plans along the schemas, error policies, columns, tests.
type reader struct {
	*file
	catalog Catalog
	graph   *Graph
	drafts  []*draft          // in the order of the file, later in topological order
	byName  map[string]*draft // sources and operators
	sinks   map[string]*draft
	readers []*draft // the sources that read topics
	own     *Policy  // the pipeline's on_error, if it is given
	ownPos  spec.Pos

	unknownPorts map[*spec.Error]unknownPort // of sources; see explainUndeclared

	keepsUndeclared bool // a JSON source declares "*": json
}

// sorted returns the errors in file order.
func (r *reader) sorted() spec.Errors {
	sortByPosition(r.errs)
	if more := r.count - len(r.errs); more > 0 {
		last := r.errs[len(r.errs)-1].Pos
		r.errs = append(r.errs, spec.Errorf(last, "too-many-faults", "%d more errors are not shown", more))
	}
	return r.errs
}

func sortByPosition(errs spec.Errors) {
	slices.SortStableFunc(errs, func(a, b *spec.Error) int { return a.Pos.Compare(b.Pos) })
}

var pipelineName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)

// maxPipelineName leaves room for the suffixes of internal topics, whose names may
// have 249 characters.
const maxPipelineName = 100

// document reads the whole file.
func (r *reader) document(t *tree) {
	if t.shape != isMapping {
		r.errorf(t.pos, "type", "a pipeline file must be a mapping, not %s", t.shape).Hint = "it begins with `pipeline: <name>`"
		return
	}
	fields := slices.Clone(topFields)
	if r.catalog.part.hasPrompt() { // it may read nothing
		fields[slices.Index(fieldNames(fields), "sources")].Required = false
	}
	r.quoteChartArguments(t.get("charts"))
	top := r.config(fields, t, r.pos(1, 1), "")
	r.head(top)
	for _, k := range []Kind{Source, Operator, Sink} {
		r.section(k, t.get(k.String()+"s"))
	}
	r.addPrompt(r.catalog.part)
	r.checkRenames()
	r.checkPartNames()
	if t.get("sources") != nil || r.catalog.part.hasPrompt() { // else every reference would be unknown
		r.resolve()
	}
	r.order()
	r.settleDeclarations() // before keepPart, so that a part means what it does in the whole
	r.keepPart(r.catalog.part)
	for _, d := range r.drafts {
		if !d.broken {
			r.plan(d)
		}
	}
	r.excludeOwnTopics()
	r.checkSingleWrites()
	r.insertParts()
	r.checkLookups()
	r.continuePart(r.catalog.part)
	r.readChanges()
	r.dropUnusedTables()
	r.dropUnreadParents()
	r.insertGathers()
	r.insertAlignments()
	r.insertStages()
	r.markParts()
	r.policies()
	r.markForwarding()
	r.tests(t.get("tests"))
	for _, d := range r.drafts {
		r.graph.Nodes = append(r.graph.Nodes, d.Node)
	}
	if r.count == 0 {
		markArrivalOrder(r.graph)
		markArrivalTimes(r.graph)
		prune(r.graph)
		r.markFollowers()
		needPositions(r.graph)
		needTimes(r.graph)
		nameKeyZones(r.graph)
		carryResults(r.graph)
		markByWindow(r.graph)
		r.checkMaxAges()
		r.charts(top.Get("charts"), t.get("charts"))
	}
}

// head reads the top-level settings.
func (r *reader) head(top spec.Config) {
	name := top.Get("pipeline")
	if name.Set && (!pipelineName.MatchString(name.Text) || len(name.Text) > maxPipelineName) {
		r.errorf(name.Pos, "name", "%q is not a valid pipeline name", name.Text).Hint =
			fmt.Sprintf("use lower-case letters, digits, _ and -, at most %d", maxPipelineName)
	}
	r.graph.Name = name.Text
	r.zone = top.Get("zone").Zone
	r.graph.Zone = r.zone
	r.graph.Description = top.Get("description").Text
	if p := top.Get("on_error"); p.Set {
		own := policy(*p.Sub)
		r.own, r.ownPos = &own, p.Pos
		r.graph.OnError = own
	}
	o := *top.Get("options").Sub
	r.graph.Options = Options{
		StatePartitions:     int(o.Get("state_partitions").Int),
		EpochMin:            o.Get("epoch_min").Duration,
		EpochMax:            o.Get("epoch_max").Duration,
		UncommittedMaxBytes: o.Get("uncommitted_max_bytes").Int,
		Checkpoint:          o.Get("checkpoint").Duration,
		StateMemory:         o.Get("state_memory").Int,
		MaxSkew:             o.Get("max_skew").Duration,
		Workers:             workers(o.Get("workers")),
		CommitInterval:      defaultCommitInterval,
		EpochWithoutOutput:  defaultEpochWithoutOutput,
	}
	if !o.Get("state_memory").Set {
		r.graph.Options.StateMemory, r.graph.Options.StateMemoryUnset = defaultStateMemory, true
		if p := r.catalog.part; p != nil && p.StateMemory > 0 {
			r.graph.Options.StateMemory = p.StateMemory
		}
	}
	if o.Get("epoch_min").Set {
		r.graph.Options.CommitInterval = 0
	}
	if o.Get("epoch_max").Set {
		r.graph.Options.EpochWithoutOutput = r.graph.Options.EpochMax
	}
	if !o.Get("checkpoint").Set {
		r.graph.Options.CheckpointStateBytes = defaultCheckpointStateBytes
	}
	r.graph.workersPos = o.Get("workers").Pos
	if least, most := r.graph.Options.EpochMin, r.graph.Options.EpochMax; least > most && most > 0 {
		r.errorf(o.Get("epoch_min").Pos, "range", "options.epoch_min is %s, but epoch_max is only %s",
			spec.DurationText(least), spec.DurationText(most)).Hint = "raise epoch_max too"
	}
}

// checkRenames checks that each `was` is unique and names a node that is gone or itself renamed.
func (r *reader) checkRenames() {
	taken := map[string]string{}
	for _, d := range r.drafts {
		if d.Was == "" {
			continue
		}
		space, key := r.byName, d.Was
		if d.Kind == Sink { // sinks have their own namespace
			space, key = r.sinks, key+" "
		}
		switch other, exists := space[d.Was]; {
		case exists && other == d:
			r.errorf(d.Pos, "name", "%s names itself in `was`", d.Name)
		case exists && (other.Was == "" || other.Was == other.Name):
			r.errorf(d.Pos, "name", "%s has `was: %s`, but a component %s still exists", d.Name, d.Was, d.Was)
		case taken[key] != "":
			r.errorf(d.Pos, "name", "%s and %s both have `was: %s`", taken[key], d.Name, d.Was)
		}
		taken[key] = d.Name
	}
}
