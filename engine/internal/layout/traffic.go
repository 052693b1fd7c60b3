package layout

// Traffic describes the rows that the shards of a layout send each other, so that a version of another shape can read
// them.
type Traffic struct {
	// Frame is a hash like Layout.Shape, but without the details that Operators lists.
	Frame     string              `json:"frame"`
	Hops      []Hop               `json:"hops,omitempty"`
	Operators map[string]Receiver `json:"operators,omitempty"` // the keyed operators, by name
}

// Hop names the two ends of an edge of the graph that passes through the exchange.
type Hop struct {
	From string `json:"from"`
	To   string `json:"to"`
	Sink bool   `json:"sink,omitempty"` // To is a sink
}

// Receiver describes the state layout and the input columns of a keyed operator.
type Receiver struct {
	StateLayout string     `json:"state"` // an encoded statelayout.Layout, without secrets
	Inputs      [][]Column `json:"inputs"`
}

// Column is a column of an operator's input.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"` // "" if the column is not sent between shards
}
