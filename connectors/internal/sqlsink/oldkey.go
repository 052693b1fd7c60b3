package sqlsink

import "slices"

// IsOldKey reports whether a table's key, which is not that of the rows, seems to be from before an edit. It would
// reject rows, so the statement that adds the new key must drop it.
func (c *Config) IsOldKey(columns []string) bool {
	return len(columns) > 0 && (c.Create || c.keyHas(columns))
}

// KeyFault returns the fault of a table that has an old key, given its quoted name, the new key and the statements
// that replace the key. complete is set if the table has all columns of the new key.
//
// The rows of a copy that may lack the new key, or repeat it, must go first. The edit's rebuild writes them again.
func (c *Config) KeyFault(table, key, fix string, old []string, complete bool) error {
	if !c.Rows.Changes || !c.Create || complete && c.keyHas(old) {
		return Fault(fix, "%s has another key than (%s)", c.table, key)
	}
	return Fault("TRUNCATE "+table+"; "+fix, "%s has another key than (%s), so after an edit of the key it must be emptied and rebuilt", c.table, key)
}

func (c *Config) keyHas(columns []string) bool {
	return !slices.ContainsFunc(columns, func(name string) bool { return !slices.Contains(c.Rows.Key, name) })
}
