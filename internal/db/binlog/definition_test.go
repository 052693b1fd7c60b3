package binlog

import (
	"fmt"
	"testing"
)

func TestAddedColumns(t *testing.T) {
	defaults := map[DefaultKind]string{NumberDefault: " number ", StringDefault: " string ", OtherDefault: " unknown"}
	for clauses, want := range map[string]string{
		"ADD a INTEGER(11) UNSIGNED NOT NULL DEFAULT 7 AFTER b":           "[a int(11) unsigned! number 7]",
		"ADD (a numeric(9, 2) DEFAULT -1.50, KEY (a), b bool), ADD c int": "[a decimal(9,2) number -1.50 b tinyint c int]",
		"ADD COLUMN IF NOT EXISTS `key` text DEFAULT 'x, y'":              "[key text string x, y]",
		"ADD a int DEFAULT NULL CHECK (b IS NOT NULL)":                    "[a int]",
		"ADD a text DEFAULT 'x' 'y', ADD b text DEFAULT 'it''s'":          "[a text unknown b text unknown]",
		"ADD a int DEFAULT 1e3, ADD b int DEFAULT 0x10":                   "[a int unknown b int unknown]",
		"ADD a text DEFAULT _latin1'x', ADD b int DEFAULT (1)":            "[a text unknown b int unknown]",
		"ADD a int GENERATED ALWAYS AS (b), ADD c serial":                 "[a  c ]",
		"ADD a int DEFAULT 1, ALTER A SET DEFAULT 2":                      "[a int unknown]",
		"ADD CONSTRAINT c CHECK (a), ADD INDEX (a), ADD FULLTEXT (b)":     "[]",
	} {
		var got []string
		for _, d := range effectOf("ALTER TABLE t "+clauses, "utf8mb4").Added {
			if d.NotNull {
				d.TypeName += "!"
			}
			got = append(got, d.Column+" "+d.TypeName+defaults[d.Default]+d.Literal)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s:\n got %s\nwant %s", clauses, got, want)
		}
	}
}

func TestWhatBecomesOfATable(t *testing.T) {
	for text, want := range map[string]string{
		"RENAME TABLE t TO u, u TO v, w TO t":                                                "v map[] false false",
		"ALTER TABLE t CHANGE a b int, RENAME COLUMN b TO a, RENAME u":                       "u map[a:b b:a] false false",
		"DROP DATABASE shop":                                                                 " map[] true false",
		"ALTER TABLE t ADD CONSTRAINT k FOREIGN KEY (a) REFERENCES u (a) ON DELETE SET NULL": " map[] false true",
		"ALTER TABLE t ADD a int REFERENCES u (a) ON UPDATE CASCADE":                         " map[] false true",
		"ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES u (a)":                                 " map[] false false",
	} {
		e := effectOf(text, "utf8mb4")
		if got := fmt.Sprint(e.Becomes.Table, " ", e.Renamed, e.Removes, e.Cascades); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
}
