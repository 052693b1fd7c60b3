package infer

import (
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// legacyEncoding is the most common one besides UTF-8.
const legacyEncoding = "windows-1252"

// encodings counts the rows that go beyond ASCII.
type encodings struct{ legacy, unicode int }

// add counts a row that was read in the sample's encoding, and converts each of its texts from the one that it has.
func (e *encodings) add(in *sample, row [][]byte) {
	legacy, unicode := false, false
	for i, text := range row {
		if isASCII(text) || !in.guessesEncoding() {
			continue
		}
		if in.encoding == legacyEncoding {
			text = toLegacy(text)
		}
		if utf8.Valid(text) {
			row[i], unicode = text, true
		} else {
			row[i], legacy = fromLegacy(text), true
		}
	}
	if legacy {
		e.legacy++
	} else if unicode {
		e.unicode++
	}
}

func (in *sample) guessesEncoding() bool { return in.topic == "" && in.hints.Options["encoding"] == "" }

// chooseEncoding converts the sample from the encoding of most rows. A stray byte must not garble the letters of all others.
func (in *sample) chooseEncoding(e encodings) {
	if !in.guessesEncoding() {
		return
	}
	in.encoding, in.records = "", in.unconverted
	if e.legacy <= e.unicode {
		return
	}
	in.encoding, in.records = legacyEncoding, nil
	for _, r := range in.unconverted {
		in.records = append(in.records, Record{Value: fromLegacy(r.Value)})
	}
}

func isASCII(text []byte) bool {
	return !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf })
}

func fromLegacy(text []byte) []byte {
	converted := make([]byte, 0, 2*len(text))
	for _, b := range text {
		converted = utf8.AppendRune(converted, charmap.Windows1252.DecodeByte(b))
	}
	return converted
}

func toLegacy(text []byte) []byte {
	original := make([]byte, 0, len(text))
	for _, r := range string(text) {
		b, ok := charmap.Windows1252.EncodeRune(r)
		if !ok {
			b = 0x90 // one of five bytes without a letter, which all continue a character of UTF-8
		}
		original = append(original, b)
	}
	return original
}
