package file

import (
	"bytes"
	"cmp"
	"os"

	"github.com/millrace/millrace/internal/vfs"
)

// Earlier versions wrote plain JSON Lines whatever the extension was. Someone reads those files, so such a sink
// continues as it began.

// continueFile chooses the format, and checks that rows can be appended to the output.
func (s *sink) continueFile(out *output) error {
	s.format = cmp.Or(s.named, s.given)
	if s.named != nil && (s.last.wroteJSON() || beginsAsJSON(out.File)) {
		s.format = s.given
	}
	compressed, _, err := s.checkCompression(out)
	if err != nil {
		return err
	}
	if s.seen == nil {
		s.warnOfForm(compressed)
	}
	return checkHeader(out.File, s.format.header)
}

func (s *sink) warnOfForm(compressed bool) {
	for _, w := range s.warnings {
		s.logger.Warn(w.Msg + "; " + w.Hint)
	}
	if s.named != nil && s.format != s.named {
		s.logger.Warn("the file was begun as JSON Lines and continues so, despite its extension; set format: json to keep that, or give the sink a new path for "+s.named.name, "file", s.path)
	}
	if s.compression != nil && !compressed {
		s.logger.Warn("the file was begun without compression and continues so, despite its extension; move it away, and the sink begins a compressed one", "file", s.path)
	}
}

// wroteJSON reports whether the epoch's rows are JSON Lines. Of the formats of earlier versions, only CSV shows, by its header.
func (h *handle) wroteJSON() bool {
	return h.Format == "json" || h.Format == "jsonl" || h.Format == "" && h.Path != "" && h.Header == 0
}

// beginsAsJSON tells the output of a pipeline without state. No header of CSV begins like that: it would be in quotes.
func beginsAsJSON(f *os.File) bool {
	start, _ := textStart(f, 2) // checkHeader reports an error
	return string(start) == `{"`
}

// checkHeaderAtPath applies checkHeader to the output, if that can be read and the format is certain without the state.
func (s *sink) checkHeaderAtPath() error {
	info, err := os.Stat(s.path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := vfs.OpenShared(s.path, os.O_RDONLY|openNow)
	if err != nil {
		return nil // openOutput explains it
	}
	defer f.Close()
	end := make([]byte, 2)
	if s.named != nil && (beginsAsJSON(f) || readFull(f, end, info.Size()-2) && bytes.Equal(end, []byte("}\n"))) {
		return nil
	}
	return checkHeader(f, s.format.header)
}
