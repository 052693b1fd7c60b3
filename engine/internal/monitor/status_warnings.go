package monitor

// sourceWarning is a connectors.Read.Warning and its source.
type sourceWarning struct{ source, text string }

// maxWarned bounds the warnings that a run remembers, since they can quote input. At the limit the run forgets them all,
// so each can be logged again.
const maxWarned = 1000

// WarnOnce logs each distinct warning about a source's input once per run.
func (w *worker) WarnOnce(source, text string) {
	warning := sourceWarning{source, text}
	w.mu.Lock()
	known := w.warned[warning]
	if !known && len(w.warned) == maxWarned {
		clear(w.warned)
	}
	w.warned[warning] = true
	w.mu.Unlock()
	if !known {
		w.logger.Warn("check the input of a source", "source", source, "note", text)
	}
}
