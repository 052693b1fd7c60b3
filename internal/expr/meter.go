package expr

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

// MaxSteps is how many elements of arrays one array function may look at for one row, together
// with the functions in its closure.
const MaxSteps = 100_000

const (
	// maxBuilt is how many elements and members an expression may build for one row.
	maxBuilt = 1_000_000
	// bytesPerStep is how much text a closure builds or decodes for one step.
	bytesPerStep = 64
)

var (
	errSteps = diagnosed(diagnosis.TooManyElements, fmt.Sprintf("more than %d steps over the elements of arrays", MaxSteps), "")
	errBuilt = diagnosed(diagnosis.TooManyElements, fmt.Sprintf("the arrays would have more than %d elements in total", maxBuilt), "")
	errWork  = errors.New("the expression takes too much work for this row; use a simpler pattern or less text")
)

// meter bounds the time and memory of one row. Without it, an array of ten thousand elements,
// searched for each of its elements, would hold a core for a second, and text that is doubled by
// each of thirty closures would fill the memory.
type meter struct {
	closures int // how many are running
	steps    int // since the outermost array function began
	built    int

	worked, maxWork int64 // see Options.MaxWork
}

// beginFunction gives an array function its own steps, unless it is inside a closure.
func (m *meter) beginFunction() {
	if m.closures == 0 {
		m.steps = 0
	}
}

// step charges for looking at n elements.
func (m *meter) step(n int) error {
	if m.steps += n; m.steps > MaxSteps {
		return errSteps
	}
	return m.work(n * costCall)
}

// build charges for n new elements.
func (m *meter) build(n int) error {
	if m.built += n; m.built > maxBuilt {
		return errBuilt
	}
	return m.work(n * costCall)
}

// work charges n units against Options.MaxWork.
func (m *meter) work(n int) error { return m.workEach(n, 1) }

// workEach charges weight units for each of n bytes.
func (m *meter) workEach(n, weight int) error {
	if m.maxWork == 0 {
		return nil
	}
	if m.worked += int64(n) * int64(weight); m.worked > m.maxWork {
		return errWork
	}
	return nil
}
