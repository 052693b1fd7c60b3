package iceberg

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func limitMirror(t *testing.T, smallFileBytes int64, keyBytes int) {
	usual := mirrorLimits
	t.Cleanup(func() { mirrorLimits = usual })
	mirrorLimits.smallFileBytes, mirrorLimits.keyBytes = smallFileBytes, keyBytes
}

func (r *rig) keys() (all []string) {
	must(0, r.plan.Outbox.Keys(r.t.Context(), r.env, func(b *columnar.Batch) error {
		for row := range b.Selected() {
			key := ""
			for _, values := range b.Cols {
				key = fmt.Sprint(key, " ", values.ValueStr(int(row)))
			}
			all = append(all, key[1:])
		}
		return nil
	}))
	return all
}

func TestAMirrorEqualsItsModel(t *testing.T) {
	long := `"` + strings.Repeat("x", 60)
	kinds := []struct{ typ, values string }{
		{"int64", "-300 -1 0 1 2 256"},
		{"string", `"" "a" "a\u0000" "ab" ` + long + `a" ` + long + `b"`},
		{"date", `"1969-12-31" "1970-01-01" "2026-01-01"`},
		{"decimal(1)", "-0.1 0.0 12.8"},
	}
	for seed := range testseed.Range(testseed.Size(4, 8)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng, kind := rand.New(rand.NewPCG(seed, 0)), kinds[seed%4]
			limitMirror(t, int64(seed/4%2)*450, 1+rng.IntN(400))
			r, model, keys := newRig(t, "v: int64, k: "+kind.typ+"|null, n: int64", "k, n", ""), map[string]string{}, strings.Fields(kind.values+" null")
			for range testseed.Size(6, 12) {
				batches := make([]string, 1+rng.IntN(3))
				for i := range batches {
					for range 1 + rng.IntN(2) {
						key := fmt.Sprintf(`"k":%s,"n":%d}`, keys[rng.IntN(len(keys))], rng.IntN(2))
						row := fmt.Sprintf(`{"v":%d,%s`, rng.Int32(), key)
						if model[key] = row; rng.IntN(4) == 0 {
							delete(model, key)
							row = "-" + row
						}
						batches[i] += row + "\n"
					}
				}
				r.send(batches...)
				r.expireAfter("0")
				r.wantRows(slices.Collect(maps.Values(model))...)
			}
			if total := r.Table(tableName).Current().Summary["total-records"]; total != fmt.Sprint(len(model)) || len(r.keys()) != len(model) {
				t.Errorf("a total of %s and the keys %q, for %d rows", total, r.keys(), len(model))
			}
			r.wantNoOrphans()
		})
	}
}

func TestOnlyFilesWithChangedKeysAreRewritten(t *testing.T) {
	limitMirror(t, 0, 1<<20)
	r := newRig(t, "n: int64", "n", "")
	r.send(n(1), n(3))
	r.send(n(11), n(13))
	r.send(n(21), n(23))
	before := r.Files(r.Table(tableName).Current())
	var reads atomic.Int32
	r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		if strings.HasSuffix(before[1].URL, req.URL.Path) {
			reads.Add(1)
		}
		server.ServeHTTP(w, req)
	})
	r.send(n(2), "-"+n(23))
	r.wantRows(n(1), n(2), n(3), n(11), n(13), n(21))
	wantText(t, r.Table(tableName).Current().Summary, "deleted-data-files:1 ", "operation:overwrite", "total-data-files:3 ")
	if reads.Load() > 0 || r.rewritten != before[0].Size {
		t.Errorf("%d reads of a file that its bounds rule out; %d bytes rewritten", reads.Load(), r.rewritten)
	}
}

func TestAMirrorIsEmptied(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	r.send(n(1))
	r.send("-" + n(1))
	r.wantRows()
	wantText(t, r.Table(tableName), "operation:delete", "max-snapshot-age-ms:3600000 ")
	wantText(t, r.entries(), "file_sequence_number:1 sequence_number:1 ", "status:2")
	if r.send(n(2)); len(r.manifests()) != 1 {
		t.Errorf("a manifest of only deleted files stays: %v", r.manifests())
	}
}

func TestAMirrorRefusesFilesThatItCannotRewrite(t *testing.T) {
	asDeletes := func(r *rig, manifest int) {
		r.another().send(n(9))
		r.rewrite(r.Table(tableName).Current().ManifestList, func(all []record) { all[manifest]["content"] = 1 })
	}
	for want, happen := range map[string]func(*rig){
		"has delete files":        func(r *rig) { asDeletes(r, 0) },
		"<nil>":                   func(r *rig) { asDeletes(r, 1) }, // they are older than all rows
		"an earlier partitioning": func(r *rig) { r.partition("void", 101) },
		"not Parquet with field IDs": func(r *rig) {
			var plain bytes.Buffer
			w := must(parquet.Format.NewFileWriter(&plain, connectortest.NumberSchema(), spec.Config{}))
			must(0, w.Close())
			r.Put(r.Files(r.Table(tableName).Current())[0].URL, plain.Bytes())
			r.rewrite(r.manifests()[0]["manifest_path"].(string), func(all []record) { all[0]["data_file"].(record)["file_size_in_bytes"] = plain.Len() })
		},
	} {
		r := newRig(t, "n: int64", "n", "")
		r.send(n(1))
		happen(r)
		_, err := r.try(r.next(n(2)))
		wantText(t, err, want)
	}
}

// A row of 16 MiB is written, and read back when a later change rewrites its file.
func TestAMirrorKeepsALargeRow(t *testing.T) {
	r, text := newRig(t, "n: int64, s: string", "n", ""), strings.Repeat("x", 16<<20)
	r.send(`{"n":1,"s":"` + text + `"}` + "\n" + `{"n":2,"s":"a"}`)
	r.send(`{"n":2,"s":"b"}`)
	rows := r.Rows(tableName)
	if len(rows) != 2 || !strings.Contains(rows[0]+rows[1], text) {
		t.Errorf("the table has %d rows, and should have two, of which one is large", len(rows))
	}
}
