package connectors

// Rewrites is the service behind Env.Rewrote.
type Rewrites interface {
	Rewrote(bytes int64)
}

// Rewrote counts the bytes of a file that a sink has copied in order to change or merge it. Any goroutine can call it.
func (e Env) Rewrote(bytes int64) {
	if rewrites, ok := Service[Rewrites](e); ok {
		rewrites.Rewrote(bytes)
	}
}
