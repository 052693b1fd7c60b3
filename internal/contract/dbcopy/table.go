package dbcopy

import (
	"encoding/json"

	"github.com/millrace/millrace/operators/columnar"
)

// RowSchema returns the schema of the table's rows. It fails if two columns have one name.
func (t *Table) RowSchema() (*columnar.Schema, error) {
	columns := make([]columnar.Column, len(t.Columns))
	for i, c := range t.Columns {
		columns[i] = columnar.Column{Name: c.Name, Type: c.Type}
	}
	return columnar.NewSchema(columns...)
}

// storedColumn is a Column with its type as a schema writes it.
type storedColumn struct {
	plainColumn
	Type string
}

// plainColumn is a Column without its methods.
type plainColumn Column

// MarshalJSON implements json.Marshaler.
func (c Column) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedColumn{plainColumn(c), c.Type.String()})
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Column) UnmarshalJSON(data []byte) (err error) {
	var stored storedColumn
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*c = Column(stored.plainColumn)
	c.Type, err = columnar.ParseType(stored.Type)
	return err
}
