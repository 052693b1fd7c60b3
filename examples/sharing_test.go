package examples

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/millrace/millrace/dsl"
)

// TestDocsSharing lints the guide's blocks as one folder. The first line of each names its file.
func TestDocsSharing(t *testing.T) {
	pages, _ := markdown(t)
	folder := fstest.MapFS{}
	var paths []string
	for _, block := range fenced.FindAllStringSubmatch(pages["docs/guide/sharing.md"], -1) {
		path, _, _ := strings.Cut(strings.TrimPrefix(block[2], "# "), "\n")
		folder[path], paths = &fstest.MapFile{Data: []byte(block[2])}, append(paths, path)
	}
	catalog := dsl.Catalog{ReadFile: folder.ReadFile, Getenv: func(string) (string, bool) { return "", false }}
	libraries, templates := dsl.Shared(paths, catalog)
	var names []string
	for _, path := range paths {
		if slices.Contains(libraries, path) || slices.Contains(templates, path) {
			continue
		}
		g, err := dsl.Parse(path, folder[path].Data, catalog)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, g.Name)
	}
	if want := []string{"europe", "usage-acme", "regions"}; !slices.Equal(names, want) {
		t.Errorf("the folder has the pipelines %v, want %v", names, want)
	}
}
