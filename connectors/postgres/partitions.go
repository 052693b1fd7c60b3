package postgres

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
)

// A partition does not inherit REPLICA IDENTITY FULL. Its changes arrive as those of the root, and claim to have the
// whole old row if the root has that setting, with null for each value that the server has not logged. No change
// names its partition. But the server describes each one, right after the root, before its first change and after
// it was altered. So an old row is taken to be incomplete if it has only the values that such a partition would send.

// partialIdentities holds, for each partition without REPLICA IDENTITY FULL, which columns of the root it logs.
type partialIdentities map[uint32][]bool

// describe records a relation that the server has described right after the root.
func (p partialIdentities) describe(partition uint32, columns, root []relationColumn) {
	delete(p, partition)
	logged := make([]bool, len(root))
	for i, r := range root {
		at := slices.IndexFunc(columns, func(c relationColumn) bool { return c.name == r.name })
		if at < 0 {
			return // it is another table, which was truncated together with the root
		}
		logged[i] = columns[at].identity
	}
	if slices.Contains(logged, false) {
		p[partition] = logged
	}
}

// mayLack reports whether a column of an old row can be null only because it was not logged.
func (p partialIdentities) mayLack(old []capture.Value, column int) bool {
	if old[column].Presence != capture.Null {
		return false
	}
	for _, logged := range p {
		fits := len(logged) == len(old) && !logged[column]
		for i := 0; fits && i < len(old); i++ {
			fits = logged[i] || old[i].Presence == capture.Null
		}
		if fits {
			return true
		}
	}
	return false
}

// isLatePartition reports whether the source carries on although a relation lacks REPLICA IDENTITY FULL: it was
// added to a table that is being read. Stopping would not bring back a value, and a row that lacks one is an error row.
func (k *checker) isLatePartition(m relation) bool {
	return k.facts.slot != nil && k.facts.publication != nil && !m.Root && k.identifiesRows(m) && slices.ContainsFunc(k.Relations, func(m relation) bool { return m.Root && m.Full })
}

// warnOfPartitions warns of the late partitions that are not among known.
func (c *config) warnOfPartitions(env connectors.Env, f *facts, known []relation) {
	k := &checker{config: c, facts: f}
	var why string
	var statements []string
	for _, m := range f.Relations {
		if c.Mode == capture.InsertsOnly || m.Full || !k.isLatePartition(m) || slices.ContainsFunc(known, func(n relation) bool { return n.Name == m.Name && !n.Full }) {
			continue
		}
		if reason := k.needsFull(m); reason != "" {
			why, statements = reason, append(statements, m.fullSQL())
		}
	}
	if why != "" {
		capture.Warn(env, "a partition does not inherit REPLICA IDENTITY FULL, so %s, which can make it an error row; run: %s", why, strings.Join(statements, " "))
	}
}

func (m *member) warnOfLostPartitions(f *facts, before []relation) {
	if m.Mode == capture.InsertsOnly || m.rereads() || f.table.Kind != 'p' {
		return
	}
	for _, r := range before {
		if !slices.ContainsFunc(f.Relations, func(n relation) bool { return n.File == r.File }) {
			capture.Warn(m.env, "the partition %s was dropped, detached, truncated or rewritten; "+
				"the server sends no deletes for that, unless the whole table is truncated", r.Name)
		}
	}
}
