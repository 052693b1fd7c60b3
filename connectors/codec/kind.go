package codec

// Kind is a set of the places where a format can stand. Connectors accept formats by kind, so that a
// new format needs no change to them.
type Kind uint8

// The kinds of format.
const (
	// Text: rows follow each other in a file of text.
	Text Kind = 1 << iota
	// Messages: each record or message holds a row.
	Messages
	// Container: a binary file with its own schema; see Format.OpenFile.
	Container
)

// Reads reports whether f can be read in a place of one of the kinds.
func (f *Format) Reads(k Kind) bool {
	return f.in(k, f.NewDecoder != nil || f.NewChanges != nil, f.OpenFile != nil)
}

// Writes reports whether f can be written to a place of one of the kinds.
func (f *Format) Writes(k Kind) bool { return f.in(k, f.NewEncoder != nil, f.NewFileWriter != nil) }

func (f *Format) in(k Kind, rows, files bool) bool {
	k &= f.Kinds
	return k&(Text|Messages) != 0 && rows || k&Container != 0 && files
}
