package sqlcopy

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// generalFix is for a refusal that has no statement to mend it.
const generalFix = "remove the cause in the target or the source, or exclude the column or table; then restart the pipeline"

// refusal is why the sink leaves a table alone. It lasts until the run ends, a snapshot begins, or the table's
// definition changes on either side. The suspension that it causes lasts until a snapshot is merged.
type refusal struct {
	suspension
	source *dbcopy.Table
	target string // see describeTarget; empty until the end of its delivery
}

// tableError is a failure that the other tables need not share.
type tableError struct {
	*record
	problem string
	cause   error
}

func (e *tableError) Error() string { return fmt.Sprintf("write %s: %v", e.Target, e.cause) }

// blame makes a refused statement or value the table's error.
func (r *record) blame(err error) error {
	if setup, ok := errors.AsType[*connectors.SetupError](err); ok {
		return &tableError{r, setup.Problem, err}
	}
	return err
}

// suspend refuses the table that has caused an error, and reports whether there is one.
func (s *sink) suspend(ctx context.Context, err error) bool {
	e, ok := errors.AsType[*tableError](err)
	if !ok || s.refusals[e.Source.ID] != nil {
		return false
	}
	fix := generalFix
	if sql := s.conn.Remedy(ctx, e.Target, e.cause); sql != "" {
		fix = "run this in the target, and restart the pipeline: " + sql
	}
	s.refuse(e.record, fmt.Sprintf("cannot write %s: %.500s", e.Target, e.problem), fix)
	return true
}

func (s *sink) refuse(r *record, reason, fix string) {
	why := &refusal{suspension: suspension{Reason: printable(reason), Fix: printable(fix)}, source: r.Source}
	s.refusals[r.Source.ID] = why
	r.Suspended = &why.suspension
	r.halt()
}

// describeTarget returns a text that changes with the target's definition of a table.
func (a *attempt) describeTarget(ctx context.Context, r *record) (string, error) {
	found, err := a.lookup(ctx, a.nameOf(r.Source))
	return fmt.Sprint(found), err
}

// printable escapes the line ends and control characters that names and values bring into a message.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
