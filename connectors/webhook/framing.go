package webhook

// framing is the text around and between the rows of a body.
type framing struct {
	contentType          string
	open, between, close string
}

// framingOf depends on the limit of rows and not on their number, so that all bodies have one shape.
func framingOf(format string, maxRows int, header []byte) framing {
	lines := framing{contentType: "text/plain; charset=utf-8", between: "\n", close: "\n"}
	switch {
	case format == "json" && maxRows == 1:
		return framing{contentType: "application/json"}
	case format == "json":
		return framing{contentType: "application/json", open: "[", between: ",", close: "]"}
	case format == "jsonl":
		lines.contentType = "application/x-ndjson"
	case format == "csv":
		lines.contentType = "text/csv; charset=utf-8"
	case maxRows == 1:
		lines.close = ""
	}
	if header != nil {
		lines.open = string(header) + "\n"
	}
	return lines
}

// size returns the length of a body with the given number and total length of rows.
func (f framing) size(rows, bytes int) int {
	return len(f.open) + bytes + (rows-1)*len(f.between) + len(f.close)
}

// body returns a new slice, since net/http may still read it after the answer has arrived.
func (f framing) body(text []byte, rows []row) []byte {
	body := append(make([]byte, 0, f.size(len(rows), rows[len(rows)-1].end-rows[0].begin)), f.open...)
	for i, r := range rows {
		if i > 0 {
			body = append(body, f.between...)
		}
		body = append(body, text[r.begin:r.end]...)
	}
	return append(body, f.close...)
}
