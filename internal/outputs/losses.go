package outputs

// Loss says that the results of an operator lack rows, and so do those of every sink behind it.
type Loss struct {
	Operator string   `json:"operator"`
	Columns  []string `json:"columns,omitempty"` // of the operator, that lack rows; nil for all
	Cause    string   `json:"cause"`
	// Since is the event time, in microseconds, from which it counts all rows; nil if that is unknown.
	Since *int64 `json:"since,omitempty"`
}

// Losses holds the losses that each sink inherits, by its name.
type Losses map[string][]Loss

// WithLosses returns a record in which the sinks have these losses.
func WithLosses(record []byte, losses Losses) []byte {
	o, err := decode("", record)
	if err != nil || len(losses) == 0 {
		return record
	}
	for i := range o.Sinks {
		o.Sinks[i].Losses = losses[o.Sinks[i].Name]
	}
	value, _ := o.Encode() // without a record, queries say that they cannot find the sinks
	return value
}
