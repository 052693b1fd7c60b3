package program

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/bind"
)

// intake keeps the last cursor, and fails while it has an outage.
type intake struct {
	cursor []byte
	outage error
}

func (in *intake) Cursor() []byte { return in.cursor }

func (in *intake) Append(_ context.Context, _ []connectors.IntakeRecord, cursor []byte) error {
	if in.outage == nil {
		in.cursor = append([]byte{}, cursor...)
	}
	return in.outage
}

func receive[P any](t *testing.T, to *intake, read func(from P, emit func(P, ...int) error)) error {
	position, errPosition := bind.StateOf[P]()
	row, errRow := bind.Of[int]()
	if err := errors.Join(errPosition, errRow); err != nil {
		t.Fatal(err)
	}
	s := source[P, int]{position, row, func(_ context.Context, from P, emit func(P, ...int) error) error {
		read(from, emit)
		return nil
	}}
	return s.receive(t.Context(), connectors.Env{}, to)
}

func TestPositionSurvivesANewField(t *testing.T) {
	type old struct{ page int }
	type grown struct {
		Token string
		page  int
	}
	var to intake
	var resumed grown
	err := errors.Join(
		receive(t, &to, func(_ old, emit func(old, ...int) error) { _ = emit(old{7}) }),
		receive(t, &to, func(from grown, _ func(grown, ...int) error) { resumed = from }))
	if err != nil || resumed != (grown{page: 7}) {
		t.Errorf("resumed at %+v: %v", resumed, err)
	}
	err = receive(t, &to, func(string, func(string, ...int) error) { t.Error("read has a position of another type") })
	if err == nil || errors.Is(err, connectors.ErrTransient) || !strings.Contains(err.Error(), "stored position does not fit") {
		t.Errorf("got %v", err)
	}
}

// A function that ignores the errors of emit would otherwise store a position beyond rows that were lost.
func TestAFailedEmitIsFinal(t *testing.T) {
	to := intake{outage: connectors.Transient(errors.New("away"))}
	err := receive(t, &to, func(_ int, emit func(int, ...int) error) {
		_ = emit(1, 1)
		to.outage = nil
		_ = emit(2, 2)
	})
	if !errors.Is(err, connectors.ErrTransient) || to.cursor != nil {
		t.Errorf("got %v, and the cursor %q", err, to.cursor)
	}
}
