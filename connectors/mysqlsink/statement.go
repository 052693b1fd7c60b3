package mysqlsink

import (
	"context"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// statementBytes is the length from which longer statements save the server no time, and only cost it memory.
const statementBytes = 256 << 10

// form is the shape of a statement with any number of items, each in parentheses.
type form struct {
	head, separator, tail string
	maxItems              int
}

// statement collects items, and runs them in as many statements as their length takes.
type statement struct {
	form
	conn     *mysqlconn.Conn
	maxBytes int // only a single item exceeds it
	text     []byte
	items    int
}

func (s *statement) begin(f form) {
	s.form = f
	s.text = append(s.text[:0], f.head...)
	s.items = 0
}

func (s *statement) add(ctx context.Context, item []byte) error {
	if s.items == s.maxItems || len(s.text)+len(s.separator)+len(item)+len("()")+len(s.tail) > s.maxBytes {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	if s.items++; s.items > 1 {
		s.text = append(s.text, s.separator...)
	}
	s.text = append(append(append(s.text, '('), item...), ')')
	return nil
}

func (s *statement) flush(ctx context.Context) error {
	if s.items == 0 {
		return nil
	}
	defer s.begin(s.form)
	s.text = append(s.text, s.tail...)
	return s.conn.Run(ctx, string(s.text))
}
