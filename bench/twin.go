package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

// With -against, each scenario also runs in a twin: this program, built on the source of another
// revision. The two go through the same steps, and only one of them works at a time.

// twinEnv, if set to a scenario, makes this program the twin for it.
const twinEnv = "MILLRACE_BENCH_TWIN"

// otherBuild names the side that -against adds.
const otherBuild = "the other"

// twin is either process's connection to the other.
type twin struct {
	to   *json.Encoder
	from *json.Decoder
}

// swap hands over a result and the turn, and waits until both come back.
func (t *twin) swap(mine, theirs any) error {
	if err := t.to.Encode(mine); err != nil {
		return fmt.Errorf("%s build has ended: %w", otherBuild, err)
	}
	var reply json.RawMessage
	if err := t.from.Decode(&reply); err != nil {
		return fmt.Errorf("%s build has ended: %w", otherBuild, err)
	}
	if os.Getenv(twinEnv) != "" {
		return nil // the reply is a step ahead, and the twin reports nothing
	}
	return json.Unmarshal(reply, theirs)
}

// withTwin runs a scenario in turns with a twin.
func withTwin(ctx context.Context, c config, s scenario, rep *report) error {
	args := c.args
	if c.cpuProfile != "" {
		args = append(slices.Clip(args), "-cpuprofile", c.cpuProfile+".other")
	}
	cmd := exec.Command(c.against, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), twinEnv+"="+s.name), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	c.twin = &twin{json.NewEncoder(in), json.NewDecoder(out)}
	var theirs []latency
	if err = runScenario(ctx, c, s, rep); err == nil {
		err = c.twin.swap(nil, &theirs)
	}
	for _, l := range theirs {
		l.Side += ", " + otherBuild
		rep.Latencies = append(rep.Latencies, l)
	}
	return errors.Join(err, in.Close(), cmd.Wait())
}

// asTwin runs a scenario in turns with the process that started this one.
func asTwin(ctx context.Context, c config, s scenario) error {
	c.twin = &twin{json.NewEncoder(os.Stdout), json.NewDecoder(os.Stdin)}
	var rep report
	err := c.twin.from.Decode(new(json.RawMessage))
	if err == nil {
		err = runScenario(ctx, c, s, &rep)
	}
	if err == nil {
		err = c.twin.swap(rep.Latencies, nil)
	}
	if errors.Is(err, io.EOF) {
		return nil // the first process is done, or will say why not
	}
	return err
}
