// Package connectschema reads the schemas that Kafka Connect's JSON converter writes beside a payload.
package connectschema

import "encoding/json"

// Node is a schema or one of its fields. The zero value declares nothing.
type Node struct {
	Field      string
	Type       string
	Name       string // the logical type
	Optional   bool
	Fields     []Node
	Items      *Node
	Parameters map[string]string
}

// Parse returns the schema in text. A missing, null or malformed one declares nothing.
func Parse(text []byte) (n Node) {
	_ = json.Unmarshal(text, &n)
	return n
}

// Member returns the field of a struct with that name, or the zero Node.
func (n Node) Member(name string) Node {
	for _, f := range n.Fields {
		if f.Field == name {
			return f
		}
	}
	return Node{}
}
