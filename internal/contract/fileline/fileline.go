// Package fileline converts between the line of a file and the offset of its row.
//
// Log rotation gives one split many files, each with a line 1. Operators break ties by offsets, which must therefore
// rise from file to file, while users expect to see the line. So the offset of a row in a later file holds both:
//
//	0      11      earlier files  line
//	1 bit  2 bits  23 bits        38 bits
//
// In a split's first file, the offset is the line. No built-in source has other offsets with both marker bits,
// so whoever shows an offset can call Line without knowing the source.
package fileline

const (
	marker   = 3 << 61
	lineBits = 38
	maxLine  = 1<<lineBits - 1
	maxFiles = 1<<23 - 1
)

// Offset returns the offset of a line, in a file that follows so many others of its split.
// Numbers that exceed their bits count as the highest that fits.
func Offset(earlierFiles, line int64) int64 {
	if earlierFiles == 0 {
		return line
	}
	return marker | min(earlierFiles, maxFiles)<<lineBits | min(line, maxLine)
}

// Line returns the line of a result of Offset, and any other offset unchanged.
func Line(offset int64) int64 {
	if offset < marker {
		return offset
	}
	return offset & maxLine
}
