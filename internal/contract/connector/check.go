package connector

// PassableError is a fault, found by a source's Check, that stops only a pipeline that has not read past it,
// such as a damaged object. `lint --connect` reports it, and a start leaves it to the reader.
type PassableError struct{ Err error }

func (e *PassableError) Error() string { return e.Err.Error() }

func (e *PassableError) Unwrap() error { return e.Err }

// OtherTargets lists the SinkPlan.Target of the pipeline's other sinks of the same verb, for a sink's Check.
type OtherTargets []string
