package infer

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// deletedMark is the field by which a flattened change marks a delete.
const deletedMark = "__deleted"

// unwrap returns the payload and the schema of a Kafka Connect envelope, or the value itself.
func unwrap(value string) (payload, schema string) {
	if m := maps.Collect(members(value)); len(m) == 2 && m["schema"] != "" && m["payload"] != "" {
		return m["payload"], m["schema"]
	}
	return value, ""
}

func isChange(object string) bool {
	payload, _ := unwrap(object)
	m := maps.Collect(members(payload))
	return m[deletedMark] != "" || slices.Contains([]string{`"c"`, `"r"`, `"u"`, `"d"`}, m["op"]) && m["after"]+m["before"] != ""
}

// readChanges guesses the table whose changes Debezium has written.
func (s *Source) readChanges(in *sample, changes []string) error {
	var rows []string
	for _, change := range changes {
		payload, _ := unwrap(change)
		switch m := maps.Collect(members(payload)); {
		case strings.Trim(m[deletedMark], `"`) == "false":
			rows = append(rows, payload)
		case isObject(m["after"]):
			rows = append(rows, m["after"])
		}
	}
	s.Format = "debezium"
	s.Columns = slices.DeleteFunc(objectColumns(nil, rows), func(c *Column) bool { return c.Name() == deletedMark })
	if len(s.Columns) == 0 {
		return errors.New("its Debezium changes only delete rows, so they do not show the table's columns")
	}
	_, schema := unwrap(changes[0])
	var declared connectField
	_ = json.Unmarshal([]byte(schema), &declared) // a feed without a schema declares no fields
	for _, c := range s.Columns {
		s.typeChanged(c, declared.field(c.Name()))
	}
	s.findKey(in)
	return nil
}

var shortBase64 = regexp.MustCompile(`^[A-Za-z0-9+/]{2,11}={1,2}$`)

// typeChanged refines the type of a column of changes by the feed's schema, or else by its values.
func (s *Source) typeChanged(c *Column, f connectField) {
	switch {
	case strings.HasSuffix(f.Name, ".Decimal"):
		if typ, err := columnar.ParseType("decimal(" + f.Parameters.Scale + ")"); err == nil {
			c.Type = typ
		}
	case strings.HasSuffix(f.Name, "Timestamp"), strings.HasSuffix(f.Name, ".Date"):
		c.Type.Kind = columnar.Timestamp
	case f.Field == "" && 2*count(c.Values, shortBase64.MatchString) > len(c.Values):
		s.notef("%s looks like a decimal in Base64, whose scale only the database knows; if so, declare it, as in decimal(2)", c.Name())
	default:
		s.findUnixTime(c)
	}
	c.Type.Nullable = c.Type.Nullable || f.Optional
}

// findKey takes the table's key from a record's key, or else guesses it.
func (s *Source) findKey(in *sample) {
	key, _ := unwrap(string(in.records[0].Key))
	for name := range members(key) {
		if s.column(name) != nil {
			s.Key = append(s.Key, name)
		}
	}
	if s.Key == nil {
		s.Key = []string{cmp.Or(s.column("id"), s.Columns[0]).Name()}
		s.notef("the changes do not name the table's primary key; if it is not %s, change table.key", s.Key[0])
	}
}

func (s *Source) column(name string) *Column {
	if i := slices.IndexFunc(s.Columns, func(c *Column) bool { return c.Name() == name }); i >= 0 {
		return s.Columns[i]
	}
	return nil
}

// connectField is a node of a Kafka Connect schema.
type connectField struct {
	Field      string
	Name       string // the logical type
	Optional   bool
	Parameters struct{ Scale string }
	Fields     []connectField
}

// field returns the declaration of a column of the table, or the zero field.
func (f connectField) field(name string) connectField {
	for _, member := range f.Fields {
		if member.Field == "after" && member.Fields != nil {
			return member.field(name)
		}
		if member.Field == name {
			return member
		}
	}
	return connectField{}
}
