package typed

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/program/gocall"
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
		Doc: "how long after its last row a key loses its state and its timer; in event time, if the input has one"},
}

// keepField is a key of the operators with one input, unless their Config has a field of that name.
var keepField = spec.Field{Name: "keep", Type: spec.Boolean, Default: "false",
	Doc: "whether a result has all columns of the row that it was emitted for, instead of only the key; not for an operator with a timer"}

// Keyed returns the spec of a verb that runs a [Process] for each key. Its keys are by, keep, lateness, expire and the
// fields of Config. build is called when a pipeline is checked, and then for each instance. The error names
// the field whose type is not supported.
func Keyed[Config, In, State, Out any](name, summary string, build func(Config) Process[In, State, Out]) (*operators.Spec, error) {
	withoutRight := func(c Config) Process2[In, struct{}, State, Out] {
		p := build(c)
		return Process2[In, struct{}, State, Out]{Left: p.Row, Timer: p.Timer, Migrate: p.Migrate, CacheState: p.CacheState}
	}
	return completeSpec(&operators.Spec{Name: name, Summary: summary, Fields: keyedFields}, withoutRight)
}

// Keyed2 is like [Keyed] for a [Process2]. The verb has the inputs left and right, and the further key right_by.
func Keyed2[Config, Left, Right, State, Out any](name, summary string, build func(Config) Process2[Left, Right, State, Out]) (*operators.Spec, error) {
	fields := slices.Insert(slices.Clone(keyedFields), 1, rightByField())
	return completeSpec(&operators.Spec{Name: name, Summary: summary, Fields: fields, Inputs: inputNames}, build)
}

// completeSpec adds the fields of Config and the Plan to a spec.
func completeSpec[Config, Left, Right, State, Out any](s *operators.Spec, build func(Config) Process2[Left, Right, State, Out]) (*operators.Spec, error) {
	v := &keyedVerb[Config, Left, Right, State, Out]{name: s.Name, build: build}
	var errs [5]error
	v.config, errs[0] = bind.ConfigOf[Config]()
	v.left, errs[1] = bind.Of[Left]()
	v.right, errs[2] = bind.Of[Right]()
	v.state, errs[3] = bind.StateOf[State]()
	v.out, errs[4] = bind.Of[Out]()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	for _, f := range v.config.Fields() {
		if slices.ContainsFunc(s.Fields, func(own spec.Field) bool { return own.Name == f.Name }) {
			return nil, fmt.Errorf("every keyed operator has the key %s; give that field of %T another name", f.Name, *new(Config))
		}
	}
	s.Fields, s.Plan = slices.Concat(s.Fields, v.config.Fields()), v.plan
	v.offersKeep = s.Inputs == nil && !slices.ContainsFunc(s.Fields, func(f spec.Field) bool { return f.Name == keepField.Name })
	if v.offersKeep {
		s.Fields = slices.Insert(s.Fields, 1, keepField)
	}
	return s, nil
}

type keyedVerb[Config, Left, Right, State, Out any] struct {
	name   string
	build  func(Config) Process2[Left, Right, State, Out]
	config *bind.Config[Config]
	left   *bind.Row[Left]
	right  *bind.Row[Right]
	state  *bind.State[State]
	out    *bind.Row[Out]

	offersKeep bool
}

// keyedNode is a use of a keyedVerb in a pipeline.
type keyedNode[Config, Left, Right any] struct {
	config  Config
	left    *bind.Match[Left]
	right   *bind.Match[Right] // nil if there is one input
	byClock bool
}

func (v *keyedVerb[Config, Left, Right, State, Out]) plan(in operators.PlanInput) (*operators.Plan, error) {
	core, err := readKeyed(in)
	if err != nil {
		return nil, err
	}
	n := keyedNode[Config, Left, Right]{byClock: core.ByClock}
	if n.config, err = v.config.Decode(in.Config); err != nil {
		return nil, err
	}
	n.left, err = matchInput(v.left, &core.Inputs[0])
	if err == nil && len(core.Inputs) > 1 {
		n.right, err = matchInput(v.right, &core.Inputs[1])
	}
	if err != nil {
		return nil, spec.Errorf(in.Config.Pos, "type-mismatch", "%s: %v", v.name, err)
	}
	checked, err := v.newHandler(n, nil)
	if err != nil {
		return nil, spec.Errorf(in.Config.Pos, "plan", "%s: %v", v.name, err)
	}
	core.Verb = v.name
	core.Custom = true
	core.Results = v.out.Schema().Columns
	core.NoTimers = checked.process.Timer == nil
	core.Keep = v.offersKeep && in.Config.Get(keepField.Name).Bool
	if core.Keep && !core.NoTimers {
		e := spec.Errorf(in.Config.Get(keepField.Name).Pos, "plan", "%s has a timer, whose results have no row to keep", v.name)
		e.Hint = fmt.Sprintf("remove keep, and give %T a field for each column that you need", *new(Out))
		return nil, e
	}
	core.Caches = checked.process.CacheState && !v.state.Skips()
	core.CouldCache = !checked.process.CacheState && !v.state.Skips()
	core.New = func(ctx *operators.Context) (keyed.Handler, error) { return v.newHandler(n, ctx) }
	core.State = describeState(core, v.state, checked.process.Migrate)
	plan, err := core.Plan()
	if err != nil && core.Keep {
		e := spec.Errorf(in.Config.Get(keepField.Name).Pos, "duplicate", "%s: with the columns of the kept row, %v", v.name, err)
		e.Hint = fmt.Sprintf("give that column another name before this operator, with rename or in by; or remove that field of %T", *new(Out))
		return nil, e
	}
	if err != nil {
		e := spec.Errorf(in.Config.Get("by").Pos, "duplicate", "%s: %v", v.name, err)
		e.Hint = fmt.Sprintf("results have the key's columns already; remove that field of %T, or give the key another name, as in by: {key: id}", *new(Out))
		return nil, e
	}
	layout := newKeyedLayout(plan.StateLayout, core, checked)
	plan.StateLayout, plan.ReadsLayout = layout.Layout, layout.reads
	keyed.AuditFormats(plan, checked)
	describeExpiry(plan, in, v.state.Layout() != "" && len(plan.Key[0]) > 0)
	read := n.left.Warnings()
	if n.right != nil {
		read = slices.Concat(read, n.right.Warnings())
	}
	plan.Warnings = append(plan.Warnings, bind.Warn(in.Config.Pos, v.name, read, v.state.Warnings(), v.out.Warnings())...)
	return plan, nil
}

func (v *keyedVerb[Config, Left, Right, State, Out]) newHandler(n keyedNode[Config, Left, Right], ctx *operators.Context) (h *handler[Left, Right, State, Out], err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = gocall.Recovered(cause)
		}
	}()
	h = &handler[Left, Right, State, Out]{process: v.build(n.config), byClock: n.byClock}
	h.scope = scope[Out]{ctx: ctx, writer: v.out.Writer()}
	h.left.Reader = n.left.Reader()
	switch {
	case n.right == nil && h.process.Left == nil:
		return nil, errors.New("its Process has no Row")
	case n.right == nil:
	case h.process.Left == nil || h.process.Right == nil:
		return nil, errors.New("its Process2 needs both Left and Right")
	default:
		h.right.Reader = n.right.Reader()
	}
	h.evolution, err = newEvolution(v.state, h.process.Migrate)
	return h, err
}

// describeExpiry says for explain how long state stays, and warns if it can grow and the file does not mind that.
func describeExpiry(plan *operators.Plan, in operators.PlanInput, grows bool) {
	expire := in.Config.Get("expire")
	plan.Keeps = "each key's state and timer until the program clears them"
	if plan.Timing != nil {
		plan.Keeps = "rows until the watermark has passed them, and " + plan.Keeps
	}
	if expire.Duration > 0 {
		plan.Keeps += ", or for " + spec.DurationText(expire.Duration) + " after its last row"
	}
	if grows && !expire.Set {
		e := spec.Errorf(in.Config.Pos, "state-unbounded", "%s does not set expire, so it keeps each key's state until the program clears it", cmp.Or(in.Name, "the operator"))
		e.Hint = "set expire: 30d to forget a key that long after its last row, or expire: never"
		plan.Warnings = append(plan.Warnings, e)
	}
}
