package queries

import (
	"io"
	"os"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/operators/columnar"
)

// answerFile is the body of the response, in the job's directory.
const answerFile = "answer"

// answer writes a query's rows to its file. Nothing has been sent yet, so it can always start again with corrected columns.
type answer struct {
	ask.Writer
	job  *job
	file *limitedFile
}

// Begin implements ask.Writer.
func (a *answer) Begin(schema *columnar.Schema) error {
	format := "array"
	switch a.job.Extension {
	case "":
		if _, err := io.WriteString(a.file, `{"rows":`); err != nil {
			return err
		}
	case ".csv", ".parquet":
		format = a.job.Extension[1:]
	}
	a.Writer = ask.NewWriter(a.file, format, a.job.EscapeFormulas, nil)
	return a.Writer.Begin(schema)
}

// Discard implements ask.Writer.
func (a *answer) Discard() bool { return a.file.empty() }

// limitedFile fails once an answer is too large.
type limitedFile struct {
	f           *os.File
	size, limit int64
}

func (l *limitedFile) Write(p []byte) (int, error) {
	if l.size+int64(len(p)) > l.limit {
		return 0, overLimit("the answer is larger than %s", l.limit, ask.Advice{}, "select fewer columns or rows")
	}
	n, err := l.f.WriteAt(p, l.size)
	l.size += int64(n)
	return n, err
}

// empty reports whether it could take back all that was written.
func (l *limitedFile) empty() bool {
	l.size = 0
	return l.f.Truncate(0) == nil
}
