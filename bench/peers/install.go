package main

import (
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"

	"github.com/millrace/millrace/bench/internal/peerkit"
)

// The sides.
const (
	millrace = "millrace"
	inMemory = "memory" // Millrace with a budget that its state fits in
	flink    = "flink"
	flink10  = "flink10" // with a checkpoint every rareCommit
	streams  = "streams"
	duckdb   = "duckdb"
	dbsp     = "dbsp"
	kafka    = "kafka"
	mirror   = "mirror"

	tpchgen = "tpchgen" // only writes input

	otherRevision = "other"  // Millrace at the revision of -against
	inSQL         = "sql"    // Millrace with a SELECT in place of the verbs
	atPrompt      = "prompt" // the same without a pipeline file, so it also samples the files for their types
	oneProcessor  = "one"
	twoProcessors = "two"
)

// This Python package is pinned here, DuckDB in peerkit, and all others in the files of sides.
const tpchgenVersion = "4.0.0"

// titles names the sides in the report.
var titles = map[string]string{
	millrace: "Millrace",
	inMemory: "Millrace in memory",
	flink:    "Flink SQL 2.3",
	flink10:  "Flink, 10 s checkpoints",
	streams:  "Kafka Streams 4.4",
	duckdb:   "DuckDB 2.0",
	dbsp:     "DBSP 0.349",
	kafka:    "Apache Kafka 4.4",
	mirror:   "MirrorMaker 2 (4.1)",
	tpchgen:  "The generator of TPC-H",

	otherRevision: "the other revision",
	inSQL:         "in SQL",
	atPrompt:      "SQL at the prompt",
	oneProcessor:  "one processor",
	twoProcessors: "two",
}

// isMillrace reports whether a side is some form of Millrace.
func isMillrace(side string) bool { return kits[side].name == "" }

// heapGiB is the heap of an engine's JVM.
const heapGiB = 4

// cargoTarget lies outside its kit, so that an edited circuit does not compile DBSP again.
const cargoTarget = "../dbsp/target"

// A kit is a directory of the cache that holds what a side needs.
type kit struct {
	name  string
	files []string   // from sides/
	tools []string   // programs that must be installed
	steps [][]string // commands that fill the directory
}

func javaKit(name string, sources ...string) kit {
	sources = append(sources, "Side.java")
	return kit{name, append(sources, name+".xml"), []string{"java", "javac", "mvn"}, [][]string{
		{"mvn", "--batch-mode", "--quiet", "--file", name + ".xml",
			"org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies", "-DoutputDirectory=jars"},
		append([]string{"javac", "-Xlint:all,-path,-classfile,-try", "-proc:none", "-cp", "jars/*"}, sources...),
	}}
}

var kits = map[string]kit{
	flink:   javaKit("flink", "Flink.java"),
	flink10: javaKit("flink", "Flink.java"),
	streams: javaKit("kafka", "Broker.java", "Streams.java", "Checkout.java"),
	kafka:   javaKit("kafka", "Broker.java", "Streams.java", "Checkout.java"),
	mirror:  javaKit("mirror", "Mirror.java"),
	duckdb:  {"duckdb", []string{"duck.py"}, []string{"python3"}, peerkit.DuckDBSteps},
	dbsp: {"circuits", []string{"Cargo.toml", "circuits.rs"}, []string{"cargo", "cc"}, [][]string{
		{"cargo", "build", "--release", "--target-dir", cargoTarget},
	}},
	tpchgen: {"tpchgen", nil, []string{"python3"}, [][]string{
		{"python3", "-m", "pip", "install", "--quiet", "--target", ".", "tpchgen-cli==" + tpchgenVersion},
	}},
}

// check returns an error if a program is missing.
func (k kit) check(side string) error {
	for _, tool := range k.tools {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%s needs %s, which is not in PATH: install what bench/peers/README.md lists, "+
				"or choose other -sides and -broker", titles[side], tool)
		}
	}
	return nil
}

// install fills the kit's directory, unless it is current, and returns its path.
func (k kit) install(ctx context.Context, cache string) (string, error) {
	contents := map[string][]byte{}
	for _, name := range k.files {
		text, err := fs.ReadFile(files, "sides/"+name)
		if err != nil {
			return "", err
		}
		contents[name] = text
	}
	dir := filepath.Join(cache, k.name)
	return dir, peerkit.Install(ctx, dir, contents, k.steps)
}

var writeFiles = peerkit.WriteFiles
