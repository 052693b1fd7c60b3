package file

import (
	"context"
	"fmt"
	"os"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/contract/connector"
)

// NewRedecoder implements connector.RedecodingSource. A format with a header reads that of the file which is at the split's path now.
func (s *source) NewRedecoder(_ context.Context, split connectors.Split) (connector.Redecoder, error) {
	r := &reader{source: s, path: s.names.pathOf(split.ID)}
	if err := r.newDecoder(); err != nil {
		return nil, err
	}
	if _, known, _ := r.head(nil, false); !known {
		if err := r.readOnlyHead(); err != nil {
			return nil, fmt.Errorf("%w: %w", connector.ErrNoHead, err)
		}
	}
	text := connector.TextRedecoder{Source: s.name, Split: split, Format: r.rows.Decoder, Parts: lake.NewParts(s.record, r.path).Columns}
	return &redecoder{text, r.folders}, nil
}

// redecoder adds the folders' columns to the records of dead letters.
type redecoder struct {
	text    connector.TextRedecoder
	folders *lake.TextFolders
}

// Decode returns the rows of a record.
func (d *redecoder) Decode(ctx context.Context, r *connector.FailedRecord) (*connectors.Read, error) {
	read, err := d.text.Decode(ctx, r)
	if err == nil {
		read.Batch = d.folders.Complete(read.Batch)
	}
	return read, err
}

// readOnlyHead gives the decoder the file's header, without claiming the file.
func (r *reader) readOnlyHead() error {
	if info, err := os.Stat(r.path); err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file", r.path)
	}
	in, err := openInput(r.path)
	if err != nil {
		return err
	}
	defer in.Close()
	r.textReader.begin(in, position{})
	if err := r.readHead(); err != nil || r.headRead {
		return err
	}
	return fmt.Errorf("%s has no header", r.path)
}
