package typed

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/gocall"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/keyed"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// keyedFields are the keys of every keyed operator.
var keyedFields = []spec.Field{
	verb.By("the key columns; without any, all rows have one key", "[device]"),
	verb.LatenessField,
	{Name: "expire", Type: spec.Duration, Default: "never", Min: "1ms", Values: []string{"never"}, Example: "30d",
		Doc: "how long after its last row a key loses its state and its timer, in event time"},
}

// Keyed returns the spec of a verb that runs a [Process] for each key. Its keys are by, lateness, expire and the
// fields of Config. build is called when a pipeline is checked, and then for each instance. The error names
// the field whose type is not supported.
func Keyed[Config, In, State, Out any](name, summary string, build func(Config) Process[In, State, Out]) (*operators.Spec, error) {
	v := &keyedVerb[Config, In, State, Out]{name: name, build: build}
	var errs [4]error
	v.config, errs[0] = bind.ConfigOf[Config]()
	v.in, errs[1] = bind.Of[In]()
	v.state, errs[2] = bind.StateOf[State]()
	v.out, errs[3] = bind.Of[Out]()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	for _, f := range v.config.Fields() {
		if slices.ContainsFunc(keyedFields, func(own spec.Field) bool { return own.Name == f.Name }) {
			return nil, fmt.Errorf("every keyed operator has the key %s; give that field of %T another name", f.Name, *new(Config))
		}
	}
	return &operators.Spec{Name: name, Summary: summary, Fields: slices.Concat(keyedFields, v.config.Fields()), Plan: v.plan}, nil
}

type keyedVerb[Config, In, State, Out any] struct {
	name   string
	build  func(Config) Process[In, State, Out]
	config *bind.Config[Config]
	in     *bind.Row[In]
	state  *bind.State[State]
	out    *bind.Row[Out]
}

func (v *keyedVerb[Config, In, State, Out]) plan(in operators.PlanInput) (*operators.Plan, error) {
	r := verb.Read(in)
	by := r.Key("by")
	node, input := in.Config, r.Schema
	core := keyed.Config{Verb: v.name, Input: input, By: by, Lateness: r.Micros("lateness"), Expire: r.Micros("expire")}
	if err := r.Err(); err != nil {
		return nil, err
	}
	config, err := v.config.Decode(node)
	if err != nil {
		return nil, err
	}
	match, err := v.in.Match(input)
	if err != nil {
		return nil, spec.Errorf(node.Pos, "type-mismatch", "%s: %v", v.name, err)
	}
	checked, err := v.newHandler(config, match, nil)
	if err != nil {
		return nil, spec.Errorf(node.Pos, "plan", "%s: %v", v.name, err)
	}
	core.Reads, core.Results = match.Columns(), v.out.Schema().Columns
	for i, name := range core.Reads {
		if v.in.Schema().Columns[i].Type.Nullable {
			core.Optional = append(core.Optional, name)
		}
	}
	core.New = func(ctx *operators.Context) (keyed.Handler, error) { return v.newHandler(config, match, ctx) }
	plan, err := core.Plan()
	if err != nil {
		e := spec.Errorf(node.Get("by").Pos, "duplicate", "%s: %v", v.name, err)
		e.Hint = fmt.Sprintf("results have the key's columns already; remove that field of %T", *new(Out))
		return nil, e
	}
	layout := newKeyedLayout(plan.StateLayout, core, v.in.Schema(), checked)
	plan.StateLayout, plan.ReadsLayout = layout.String(), layout.reads
	describeExpiry(plan, in, v.state.Layout() != "" && len(by.Names) > 0)
	return plan, nil
}

func (v *keyedVerb[Config, In, State, Out]) newHandler(c Config, match *bind.Match[In], ctx *operators.Context) (h *handler[In, State, Out], err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = gocall.Recovered(cause)
		}
	}()
	h = &handler[In, State, Out]{process: v.build(c), reader: match.Reader(), key: Key[State, Out]{ctx: ctx, writer: v.out.Writer()}}
	if h.process.Row == nil {
		return nil, errors.New("its Process has no Row")
	}
	h.evolution, err = newEvolution(v.state, h.process.Migrate)
	return h, err
}

// describeExpiry says for explain how long state stays, and warns if it can grow and the file does not mind that.
func describeExpiry(plan *operators.Plan, in operators.PlanInput, grows bool) {
	expire := in.Config.Get("expire")
	plan.Keeps = "rows until the watermark has passed them, and each key's state and timer until the program clears them"
	if expire.Duration > 0 {
		plan.Keeps += ", or for " + spec.DurationText(expire.Duration) + " after its last row"
	}
	if grows && !expire.Set {
		e := spec.Errorf(in.Config.Pos, "state-unbounded", "%s does not set expire, so it keeps each key's state until the program clears it", cmp.Or(in.Name, "the operator"))
		e.Hint = "set expire: 30d to forget a key that long after its last row, or expire: never"
		plan.Warnings = append(plan.Warnings, e)
	}
}
