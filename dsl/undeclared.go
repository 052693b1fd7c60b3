package dsl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// inlineFormats are the formats that read and write the members of a column "*" inline.
var inlineFormats = []string{"json", "jsonl"}

// showingSinks store nothing, so without a format they take "*" as a column like any other.
var showingSinks = []string{"stdout", "discard"}

// settleDeclarations decides what "*": json means in each source. Only in JSON does it keep undeclared members.
func (r *reader) settleDeclarations() {
	for _, d := range r.drafts {
		d.schema = settleUndeclared(d.schema, slices.Contains(inlineFormats, d.Format.Name))
		r.keepsUndeclared = r.keepsUndeclared || undeclared.Find(d.schema) >= 0
	}
}

// settleUndeclared returns a written schema, in which each "*": json keeps undeclared members, or else is an ordinary column.
func settleUndeclared(s *columnar.Schema, keeps bool) *columnar.Schema {
	if undeclared.Find(s) < 0 {
		return s
	}
	columns := slices.Clone(s.Columns)
	for i, c := range columns {
		switch t := &columns[i].Type; {
		case undeclared.Is(c):
			t.Undeclared = keeps
			t.Nullable = t.Nullable || keeps // as where its object is absent
		case t.Map != nil:
			*t = columnar.MapOf(settleUndeclared(t.Map, keeps))
		default:
			t.Elem = settleUndeclared(t.Elem, keeps)
		}
	}
	settled, _ := columnar.NewSchema(columns...) // the names are those of s
	return settled
}

// withUndeclared adds the setting operator.KeepsUndeclared to an operator's configuration.
func (r *reader) withUndeclared(c spec.Config) spec.Config {
	if r.keepsUndeclared && c.Values != nil {
		c.Values = maps.Clone(c.Values)
		c.Values[operator.KeepsUndeclared] = spec.Value{Bool: true}
	}
	return c
}

// takesMembers reports whether a verb that assigns json to a name assigns undeclared members.
func (r *reader) takesMembers(inputs []*columnar.Schema, name string) bool {
	for _, s := range inputs {
		if s.Find(name) != nil {
			return undeclared.Takes(s, name, r.keepsUndeclared)
		}
	}
	return slices.ContainsFunc(inputs, func(s *columnar.Schema) bool { return undeclared.Takes(s, name, r.keepsUndeclared) })
}

// markTargets marks the json that a verb assigns to a "*" as undeclared members. It changes output in place, because
// the verb has just made that schema, and its batches will point to it.
func (r *reader) markTargets(targets []spec.Value, inputs []*columnar.Schema, output *columnar.Schema) {
	for _, target := range targets {
		i := output.Index(target.Text)
		if i >= 0 && undeclared.IsNamed(output.Columns[i]) && !undeclared.Is(output.Columns[i]) && r.takesMembers(inputs, target.Text) {
			output.Columns[i].Type.Undeclared = true
		}
	}
}

// checkMergedStars refuses to merge undeclared members with an ordinary column "*". The schemas have the same columns.
func (r *reader) checkMergedStars(d *draft, a, b *columnar.Schema) bool {
	for _, c := range a.Columns {
		other := b.Columns[b.Index(c.Name)]
		if undeclared.Is(c) != undeclared.Is(other) {
			r.errorf(d.fromPos, "undeclared-members", "%s merges undeclared members with an ordinary column %q", d.Name, c.Name).Hint =
				"declare " + undeclared.Declaration + " in both JSON sources, or rename the column in both inputs"
			return false
		}
		if c.Type.Elem != nil && !r.checkMergedStars(d, c.Type.Elem, other.Type.Elem) {
			return false
		}
	}
	return true
}

// checkUndeclaredSink refuses a column "*" in a sink that would write it under that name.
func (r *reader) checkUndeclaredSink(d *draft, schema *columnar.Schema) bool {
	i := undeclared.Find(schema)
	if i < 0 || slices.Contains(inlineFormats, d.Format.Name) || d.Format.Name == "" && slices.Contains(showingSinks, d.Verb) {
		return true
	}
	c := schema.Columns[i]
	e := r.errorf(d.fromPos, "undeclared-members", "the column %q has undeclared members, for which %s has no place", c.Name, d.formatOrVerb())
	e.Hint = fmt.Sprintf("keep them in one json column with rename: {%q: %sextra}, or leave them out with drop: [%[1]q]", c.Name, strings.TrimSuffix(c.Name, undeclared.Member))
	if !undeclared.Is(c) {
		e.Hint = fmt.Sprintf("make it one json column with set: {%s: json(%[1]s)}", c.Name)
	}
	return false
}

func (n *Node) formatOrVerb() string {
	if n.Format.Name != "" {
		return "the format " + n.Format.Name
	}
	return n.Verb
}

// checkTargets refuses a new column whose name leads into another column of the output, such as user.email beside
// user: json. It would appear under that name, and leave the member as it is. Names in SQL are never paths.
// It also refuses an object that would be written under the name "*" in place of undeclared members.
func (r *reader) checkTargets(targets []spec.Value, inputs []*columnar.Schema, output *columnar.Schema) {
	for _, target := range targets {
		name := target.Text
		if isObjectOrMap(output, name) && r.takesMembers(inputs, name) {
			r.errorf(target.Pos, "undeclared-members", "%q is written inline only if it is json", name).Hint = "convert the value with json(...), or assign it in set or map"
		}
		exists := func(s *columnar.Schema) bool { return s.Find(name) != nil }
		if !strings.ContainsAny(name, ".[") || !exists(output) || slices.ContainsFunc(inputs, exists) {
			continue
		}
		if hint := undeclared.ReachTarget(output, name); hint != "" {
			r.errorf(target.Pos, "unreachable-target", "%s cannot be assigned, because the schema does not declare it as a member of an object", name).Hint = hint
		}
	}
}

func isObjectOrMap(s *columnar.Schema, name string) bool {
	i := s.Index(name)
	return isObject(s, name) || i >= 0 && s.Columns[i].Type.Map != nil
}

// targetsOf returns what can be the name of a new column in a verb's configuration: its texts, and the keys of its mappings.
func targetsOf(config spec.Config) (targets []spec.Value) {
	for _, v := range config.Values {
		if v.Type == spec.String {
			targets = append(targets, v)
		}
		targets = append(targets, entryTargets(v)...)
	}
	return targets
}

// entryTargets returns the names that the entries of a mapping assign to.
func entryTargets(v spec.Value) (targets []spec.Value) {
	for _, e := range v.Map {
		switch v.Type {
		case spec.ExprMap:
			targets = append(targets, spec.Value{Text: e.Key, Pos: e.Pos})
		case spec.StringMap:
			targets = append(targets, e.Value)
		}
	}
	return targets
}

// literalStar warns about a "*" that looks like a column for undeclared members, but has another type or format.
func (l *linter) literalStar(n *Node) {
	if n.Kind != Source || n.Schema == nil {
		return
	}
	readsJSON := slices.Contains(inlineFormats, n.Format.Name)
	var search func(s *columnar.Schema)
	search = func(s *columnar.Schema) {
		for _, c := range s.Columns {
			switch path := undeclared.Path(c); {
			case readsJSON && path[len(path)-1] == undeclared.Member && c.Type.Kind != columnar.JSON:
				l.warn(n.Pos, "literal-star", `%q is %s, so it reads only a member that is named "*"`, c.Name, c.Type).Hint =
					"to keep the undeclared members, write " + undeclared.Declaration
			case !readsJSON && undeclared.IsNamed(c):
				l.warn(n.Pos, "literal-star", `%s keeps no undeclared members, so %q reads only a column that is named "*"`, n.formatOrVerb(), c.Name).Hint =
					"declare each column that you need"
			case c.Type.Elem != nil:
				search(c.Type.Elem)
			}
		}
	}
	search(n.Schema)
}

// editedRecord warns of a projection that keeps a row's undeclared members, but seems to miss a part of the edit.
func (l *linter) editedRecord(n *Node) {
	if n.Verb != "map" && n.Verb != "set" || n.Kind != Operator || undeclared.Find(n.Schema) < 0 {
		return
	}
	in := n.Inputs[0][0].Schema()
	for _, c := range in.Columns {
		path := undeclared.Path(c)
		object := path[:len(path)-1]
		_, isTarget := findEntry(n, strings.Join(object, "."))
		if undeclared.Is(c) && len(object) > 0 && !isTarget && n.Schema.Members(object...) != nil && undeclared.Of(n.Schema, object...) < 0 {
			l.warn(n.Pos, "edited-record", "%s drops the undeclared members of %s", n.shown(), strings.Join(object, ".")).Hint =
				fmt.Sprintf(`to keep them, use set; in SQL, select %s."*" AS %q`, strings.Join(object, "."), c.Name)
		}
	}
	for i, c := range n.Schema.Columns {
		entry, isTarget := findEntry(n, c.Name)
		if n.Verb != "set" || !isTarget || in.Index(c.Name) >= 0 {
			continue
		}
		path := undeclared.Path(c)
		member := spec.Nearest(path[len(path)-1], undeclared.Beside(n.Schema, i))
		meant := strings.Join(append(slices.Clone(path[:len(path)-1]), member), ".")
		if member != "" && strings.Contains(entry.Value.Text, meant) {
			l.warn(entry.Pos, "edited-record", "%s is a new column, so %s leaves unchanged beside it", c.Name, meant).Hint = "to replace it, write " + meant
		}
	}
}

// findEntry returns the entry of a projection that assigns to a name.
func findEntry(n *Node, name string) (spec.Entry, bool) {
	for _, e := range n.Config.Values["columns"].Map {
		if e.Key == name {
			return e, true
		}
	}
	return spec.Entry{}, false
}
