package textform

import (
	"path/filepath"
	"strings"
)

// formatsByExtension has the formats that a file's name can announce.
var formatsByExtension = map[string]string{
	".json": "json", ".jsonl": "json", ".ndjson": "json", ".csv": "csv", ".tsv": "csv",
	".parquet": "parquet", ".parq": "parquet", ".pq": "parquet", ".avro": "avro",
}

// Extension is what the end of a file's name says about its content.
type Extension struct {
	Text        string       // such as ".tsv", in lower case and without that of the compression
	Format      string       // "" if Text names none
	Compression *Compression // nil if it names none
}

// ExtensionOf reads the extension of a path or pattern.
func ExtensionOf(path string) (e Extension) {
	path = strings.ToLower(path)
	for i, c := range compressions {
		if rest, ok := strings.CutSuffix(path, c.extension); ok {
			path, e.Compression = rest, &compressions[i]
			break
		}
	}
	e.Text = filepath.Ext(path)
	e.Format = formatsByExtension[e.Text]
	return e
}

// TrimCompressedExt removes the extension of a compressed file from a name.
func TrimCompressedExt(name string) string {
	for _, c := range compressions {
		if rest, ok := strings.CutSuffix(name, c.extension); ok {
			return rest
		}
	}
	return name
}
