package committed

import (
	"io"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/contract/operator"
)

// CodeMayDiffer reports whether a rebuild may give a Go operator another state. Nothing shows whether the operator's code
// has changed, so the answer is true unless this build of the program has already rebuilt it. So a --rebuild-state that
// stays in a service's command line acts only once.
func (fp *Fingerprinter) CodeMayDiffer(n *dsl.Node) bool {
	return fp.Next.Programs[fp.names.Of(n)] != programHash(n)
}

// programHash identifies the code and the settings of a Go operator. It is "" for any other operator.
func programHash(n *dsl.Node) string {
	if !migratesOwnState(n) { // avoids creating an instance of most other operators
		return ""
	}
	instance, _ := n.Op.New() // a run reports the error
	if op, is := instance.(operator.Callbacks); !is || !op.Custom() {
		return ""
	}
	return digest(func(w io.Writer) {
		io.WriteString(w, statuslog.Build())
		describeConfig(w, n.Config, nil)
	})
}
