package connectors

import "github.com/millrace/millrace/internal/contract/connectorenv"

// Rewrote counts the bytes of a file that a sink has copied in order to change or merge it. Any goroutine can call it.
func (e Env) Rewrote(bytes int64) {
	if rewrites, ok := Service[connectorenv.Rewrites](e); ok {
		rewrites.Rewrote(bytes)
	}
}
