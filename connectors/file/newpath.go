package file

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// leave completes the file that the last committed epoch wrote to, now that the sink has another path.
func (s *sink) leave(last handle) error {
	// The same relative path from another directory is more likely a mistake than an edit.
	if !filepath.IsAbs(s.stated) && strings.HasSuffix(last.Path, string(filepath.Separator)+filepath.Clean(s.stated)) {
		return fmt.Errorf("the last epoch wrote to %s, but the path is now %s: run the pipeline in the same directory as before, or state an absolute path", last.Path, s.path)
	}
	old := &sink{path: last.Path, owner: s.owner, sides: newSideFiles(last.Path, s.owner), last: last}
	if staged, _, err := old.sides.find(last.Side); staged == "" {
		return err
	}
	out, err := openOutput(old.path)
	if err != nil {
		return err
	}
	return errors.Join(old.publish(out), out.Close(), old.sides.close())
}
