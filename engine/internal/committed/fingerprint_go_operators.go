package committed

import (
	"io"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/contract/operator"
)

// CodeMayDiffer reports whether a rebuild may give a Go operator another state. Nothing shows whether its code has
// changed, so that holds unless this build has rebuilt it. A flag that stays in a service's command then acts once.
func (c *Epoch) CodeMayDiffer(n *dsl.Node) bool {
	return c.Fingerprints.Programs[c.StableName(n)] != programHash(n)
}

// programHash identifies the code and the settings of a Go operator. It is "" for any other.
func programHash(n *dsl.Node) string {
	if !migratesOwnState(n) { // spares most other operators an instance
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
