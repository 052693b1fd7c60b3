package ask

// A Path is how a query has read its only source.
type Path string

const (
	AllHeld   Path = "all rows held"
	RangeHeld Path = "a range held"
	Filtered  Path = "keys filtered"
	Plain     Path = "read whole"
)

// Path is valid after Run.
func (p *Plan) Path() Path {
	switch in := p.inputs()[0]; {
	case in.filteredBy != nil:
		return Filtered
	case !in.topic.holds:
		return Plain
	case in.readsSpan():
		return RangeHeld
	}
	return AllHeld
}

// ReadAll makes a plan without Env.Memory take the path Plain.
func (p *Plan) ReadAll() error {
	for _, in := range p.inputs() {
		in.readsAll = true
	}
	return p.build()
}
