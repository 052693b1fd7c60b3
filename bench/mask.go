package main

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/bench/internal/events"
)

func init() { scenarios = append(scenarios, scenario{"mask", keepOrDeclare}) }

var signups = stream{"signups", events.Signup}

const maskYAML = `
pipeline: %%s
sources:
  signups: {topic: %%s, schema: {email: string, %s}}
operators:
  masked: {from: signups, set: {email: mask(email)}}
sinks:
  out: {from: masked, topic: %%s}
`

// keepOrDeclare compares a mask that keeps twenty undeclared fields with one that declares them. Both write the same bytes.
func keepOrDeclare(ctx context.Context, b *fixture) error {
	input, err := b.input(ctx, signups, b.rows)
	if err != nil {
		return err
	}
	same := &outputChecker{b: b}
	keeps := comparison{yaml: fmt.Sprintf(maskYAML, `"*": json`)}.millrace(ctx, b, "keeps", input, b.rows, exactlyOnce, same)
	declares := comparison{yaml: fmt.Sprintf(maskYAML, events.SignupColumns)}.millrace(ctx, b, "declares", input, b.rows, exactlyOnce, same)
	if b.twin != nil { // the other build may be unable to keep fields
		return b.compare(declares)
	}
	declares.profile = false
	return b.compare(keeps, declares)
}
