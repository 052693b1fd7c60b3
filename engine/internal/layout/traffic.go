package layout

// Traffic describes the rows that the shards of a layout send each other, for a version of another shape.
type Traffic struct {
	// Frame is the shape without what Hops and Operators list.
	Frame     string              `json:"frame"`
	Hops      []Hop               `json:"hops,omitempty"`
	Operators map[string]Receiver `json:"operators,omitempty"` // the keyed ones, by name
}

// Hop names the ends of a hop.
type Hop struct {
	From string `json:"from"`
	To   string `json:"to"`
	Sink bool   `json:"sink,omitempty"` // To is a sink
}

// Receiver is a keyed operator.
type Receiver struct {
	StateLayout string     `json:"state"`
	Inputs      [][]Column `json:"inputs"`
}

// Column is a column of an operator's input.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"` // "" if the column does not travel
}
