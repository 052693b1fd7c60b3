package codec

import (
	"bytes"
	"errors"
)

// fieldsWord follows the comment sign in the line of a W3C extended log that names the columns.
const fieldsWord = "fields:"

func (d *csvDecoder) isComment(line []byte) bool {
	return d.comment != "" && len(line) >= len(d.comment) && string(line[:len(d.comment)]) == d.comment
}

// fieldsDirective returns the names of a comment such as "#Fields: date time", or nil for another comment.
func (d *csvDecoder) fieldsDirective(comment []byte) [][]byte {
	text := comment[len(d.comment):]
	if len(text) <= len(fieldsWord) || !bytes.EqualFold(text[:len(fieldsWord)], []byte(fieldsWord)) {
		return nil
	}
	return bytes.Fields(text[len(fieldsWord):])
}

// commentError explains why a comment that the framer has not skipped is no row.
func (d *csvDecoder) commentError(comment []byte) error {
	if d.fieldsDirective(comment) != nil && d.names != nil {
		return errors.New("the file's columns change here, and the rows below would be read by the earlier names; split the file before this line")
	}
	return errors.New("a comment, not a row")
}
