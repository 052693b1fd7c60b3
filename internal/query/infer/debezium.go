package infer

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/schemas/connectschema"
)

// deletedMark is the field by which a flattened change marks a delete.
const deletedMark = "__deleted"

// unwrap returns the payload and the schema of a Kafka Connect envelope, or the value itself.
func unwrap(value string) (payload, schema string) {
	if m := members(value); len(m) == 2 && m["schema"] != "" && m["payload"] != "" {
		return m["payload"], m["schema"]
	}
	return value, ""
}

func isChange(object string) bool {
	payload, _ := unwrap(object)
	m := members(payload)
	return m[deletedMark] != "" || slices.Contains([]string{`"c"`, `"r"`, `"u"`, `"d"`}, m["op"]) &&
		(isObject(m["after"]) || isObject(m["before"]) || m["after"] != "" && isObject(m["source"]))
}

// readChanges guesses the table whose changes Debezium has written.
func (s *Source) readChanges(in *sample, objects []string) error {
	var rows []string
	var withRow changes
	for _, change := range objects {
		row, err := rowOf(change)
		if err != nil {
			return err
		}
		if row != "" {
			rows, withRow = append(rows, row), append(withRow, change)
		}
	}
	s.Format = "debezium"
	s.Columns = slices.DeleteFunc(objectColumns(nil, rows), func(c *Column) bool { return c.Name() == deletedMark })
	if len(s.Columns) == 0 {
		return errors.New("its Debezium changes only delete rows, so they do not show the table's columns")
	}
	_, schema := unwrap(withRow[len(withRow)-1])
	declared := connectschema.Parse([]byte(schema))
	if row := declared.Member("after"); row.Fields != nil { // else the change is flattened
		declared = row
	}
	for _, c := range s.Columns {
		s.typeChanged(withRow, c, declared.Member(c.Name()))
	}
	s.findKey(in)
	return nil
}

// rowOf returns the row that a change writes, or "" for a delete.
func rowOf(change string) (string, error) {
	payload, _ := unwrap(change)
	switch m := members(payload); {
	case strings.Trim(m[deletedMark], `"`) == "false":
		return payload, nil
	case isObject(m["after"]):
		return m["after"], nil
	case m[deletedMark] == "" && strings.HasPrefix(m["after"], `"`):
		return "", errors.New("its Debezium changes hold MongoDB's documents as text; flatten them with the transformation ExtractNewDocumentState")
	}
	return "", nil
}

// findKey takes the table's key from a record's key, or else guesses it.
func (s *Source) findKey(in *sample) {
	key, _ := unwrap(string(in.records[0].Key))
	for _, c := range objectColumns(nil, []string{key}) {
		if s.column(c.Name()) == nil { // added by topic routing
			s.Columns = append(s.Columns, c)
		}
		s.Key = append(s.Key, c.Name())
	}
	if s.Key == nil {
		s.Key = []string{cmp.Or(s.column("id"), s.Columns[0]).Name()}
		s.note(Finding{Kind: PipelineOption}, "the changes do not name the table's primary key; if it is not %s, change table.key", s.Key[0])
	}
}

func (s *Source) column(name string) *Column {
	if i := slices.IndexFunc(s.Columns, func(c *Column) bool { return c.Name() == name }); i >= 0 {
		return s.Columns[i]
	}
	return nil
}
