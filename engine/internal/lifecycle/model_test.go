package lifecycle

import "errors"

// A model holds what one run over all input gives at each port.
type model map[string]relation

// model evaluates the pipeline as it is after some events, over the input that has arrived by then.
func (s scenario) model(events int) model {
	m, past := model{}, s.history[:events]
	for _, src := range s.pipeline.sources {
		r := src.read(s, past)
		if s.pipeline.tied {
			r.rows = nil // only the columns are needed
		}
		m[src.name] = r
	}
	for _, n := range s.pipeline.nodes {
		m.add(n, past)
	}
	return m
}

func (m model) add(n node, past history) {
	var in []relation
	for _, ports := range n.inputs {
		if n.verbIn(past.version()) == nil {
			ports = ports[:1]
		}
		in = append(in, m.merged(ports))
	}
	out := applyOrPass(n.verbIn(past.version()), in...)
	if piece := past.piecesBefore(n.edit); piece >= 0 && !in[0].table && !out.table && n.rebuilds == "" {
		// An edit to a stream applies to later rows.
		if in[0].keyed {
			panic(undetermined("the model cannot tell which rows are later behind an operator with state"))
		}
		out = union(
			applyOrPass(n.verb, where(in[0], func(r row) bool { return r.piece < piece })),
			applyOrPass(n.edited, where(in[0], func(r row) bool { return r.piece >= piece })))
	}
	m[n.name] = out
	for port, r := range out.ports {
		m[n.name+"."+port] = r
	}
}

func (m model) merged(ports []string) relation {
	var all []relation
	for _, port := range ports {
		all = append(all, m.at(port))
	}
	return union(all...)
}

func applyOrPass(v verb, in ...relation) relation {
	if v == nil {
		return where(in[0], func(row) bool { return true })
	}
	return v.apply(in...)
}

func (m model) at(port string) relation {
	r, ok := m[port]
	if !ok {
		panic(undetermined("the model has no port " + port))
	}
	return r
}

// undetermined is the panic by which the model gives up a scenario that has several right results.
type undetermined string

// determined returns an error if evaluate gives up.
func determined(evaluate func()) (err error) {
	defer func() {
		r := recover()
		if reason, ok := r.(undetermined); ok {
			err = errors.New(string(reason))
		} else if r != nil {
			panic(r)
		}
	}()
	evaluate()
	return nil
}
