package arch

// A Placement assigns packages to a layer.
type Placement struct {
	// Path is a directory. "x/*" matches the children of x that are not listed themselves,
	// "x/..." matches x and everything below it.
	Path  string
	Layer int
}

// Layers lists the packages from the top. A package may import only lower layers.
var Layers = []Placement{
	{"cmd/*", 100},

	// These wire everything.
	{"bench/internal/database", 94},
	{"bench/internal/*", 0},
	{"bench/...", 95},
	{"examples/*", 95},
	{"cli/internal/scaffold/starter", 95},
	{".", 92},
	{"cli", 90},
	{"cli/internal/pipecmd", 89},
	{"cli/internal/querycmd", 89},
	{"cli/internal/workercmd", 89},
	{"cli/internal/nodecmd", 88},
	{"cli/internal/admincmd", 88},
	{"cli/internal/pipefile", 87},
	{"cli/internal/remote", 87},
	{"cli/internal/term", 86},
	{"cli/internal/scaffold", 86},
	{"cli/internal/importer", 86},
	{"cli/internal/credentials", 85},
	{"cli/internal/findings", 85},
	{"cli/internal/manual", 85},
	{"cli/internal/clusterctl", 85},
	{"cli/internal/otlp", 85},
	{"cli/internal/pipemetrics", 85},
	{"cli/internal/profile", 85},
	{"cli/internal/queue", 85},
	{"cli/internal/recordfmt", 85},
	{"cli/internal/tokenfile", 85},
	{"cli/internal/watch", 85},
	{"cli/internal/memory", 85},

	// In the root's internal, only the packages of onengine stand above the engine.
	{"internal/onengine/embedded", 83},
	{"internal/onengine/launch", 82},
	{"registry", 80},
	{"registry/internal/store", 78},
	{"registry/internal/catalog", 77},
	{"console/internal/consoletest", 81},
	{"console", 80},
	{"console/internal/health", 79},
	{"console/internal/*", 78},
	{"console/internal/api", 76},
	{"console/internal/search", 76},
	{"console/internal/child", 76},
	{"console/internal/logpipe", 76},
	{"console/internal/slots", 76},
	{"console/internal/tablecache", 76},
	{"pipetest", 80},
	{"internal/onengine/ask", 76},
	{"internal/onengine/pipeview", 75},
	{"internal/onengine/infer", 74},
	{"internal/onengine/trialsink", 74},

	{"engine", 72},
	{"engine/internal/upgrade", 71},
	{"engine/internal/shard", 70},
	{"engine/internal/lockstep", 69},
	{"engine/internal/commit", 68},
	{"engine/internal/errorreplay", 68},
	{"engine/internal/state", 67},
	{"engine/internal/outbox", 67},
	{"engine/internal/overview", 67},
	{"engine/internal/committed", 66},
	{"engine/internal/deadletter", 66},
	{"engine/internal/dataflow", 66},
	{"engine/internal/exchange", 65},
	{"engine/internal/query", 65},
	{"engine/internal/copies", 65},
	{"engine/internal/statuslog", 65},
	{"engine/internal/monitor", 64},
	{"engine/internal/intake", 64},
	{"engine/internal/*", 63},
	{"engine/internal/plan", 62},
	{"engine/internal/layout", 62},
	{"engine/internal/eventtime", 62},
	{"engine/internal/tablerows", 62},

	// What the contracts are for: verbs.
	{"connectors/builtin", 62},
	{"connectors/*", 60},
	{"internal/program", 60},
	{"connectors/file", 59},
	{"connectors/topic", 59},
	{"connectors/iceberg/internal/catalog", 58},
	{"connectors/internal/sqlcopy", 58},
	{"connectors/iceberg/internal/table", 57},
	{"connectors/internal/copysource", 57},
	{"connectors/internal/lake", 57},
	{"connectors/internal/pertable", 57},
	{"connectors/internal/sqlsink", 57},
	{"internal/binlog", 57},
	{"internal/mysqlconn", 56},
	{"connectors/internal/*", 56},
	{"internal/batching", 56},
	{"internal/netconf", 55},
	{"connectors/codec/*", 54},
	{"connectors/codec/internal/*", 52},
	{"operators/builtin", 60},
	{"operators/typed", 60},
	{"operators/builtin/internal/*", 58},
	{"operators/builtin/internal/table", 56},
	{"operators/builtin/internal/window", 56},
	{"operators/internal/keyed", 55},
	{"operators/internal/verb", 54},
	{"operators/operatortest", 60},
	{"connectors/connectortest", 61},
	{"internal/icebergtest", 61},
	{"internal/sinktest", 61},
	{"internal/sourcetest", 61},

	{"internal/outputs", 55},
	{"internal/lineage", 52},
	{"dsl", 50},
	{"internal/objectstore", 46},
	{"operators/internal/rowbuffer", 45},
	{"internal/lookup", 45},
	{"internal/question", 45},
	{"internal/sql", 44},
	{"internal/bycolumn", 43},
	{"internal/dbcopy", 43},
	{"internal/sql/translate", 43},
	{"internal/sql/syntax", 42},
	{"internal/spill", 45},
	{"internal/splitend", 45},
	{"internal/stored", 45},
	{"internal/redecode", 45},

	// The contracts, and what they are made of. A format and an expression are part
	// of what a pipeline file says, so the dsl stands above both.
	{"connectors", 40},
	{"operators", 40},
	{"connectors/codec", 30},
	{"operators/expr", 30},
	{"operators/internal/aggfunc", 30},
	{"connectors/internal/fit", 25},
	{"connectors/codec/internal/rows", 25},
	{"operators/internal/statekey", 25},
	{"operators/internal/unpack", 20},
	{"internal/funcnames", 20},
	{"operators/internal/spelling", 20},

	// What the command line and the console show of a cluster.
	{"internal/logview", 30},

	{"internal/logrange", 21},

	// The schemas of a registry: their identity and compatibility.
	{"internal/schemas/*", 20},

	// What expressions, formats and windows know of time and of values in text.
	{"internal/scalar", 21},
	{"internal/calendar", 20},

	// The log, its client and the state store are independent of each other.
	{"log", 29},
	{"log/internal/broker", 28},
	{"log/internal/route", 27},
	{"log/internal/restore", 27},
	{"log/internal/group", 26},
	{"log/internal/txn", 26},
	{"log/internal/coord/coordtest", 25},
	{"log/internal/status", 25},
	{"log/internal/join", 25},
	{"log/internal/replica", 25}, // it opens what the metadata image names
	{"log/internal/coord", 24},
	{"log/internal/meta/host", 24},
	{"log/internal/meta/raftlog", 23},
	{"log/internal/heartbeat", 23},
	{"log/internal/meta/quorum", 22},
	{"log/internal/replica/transport", 22},
	{"log/internal/tier", 22},
	{"log/internal/share", 22},
	{"log/internal/meta", 21},
	{"log/internal/storage", 21},
	{"log/internal/sim/...", 21},
	{"log/internal/storage/journal", 20},
	{"log/internal/storage/segment", 19},
	{"log/internal/server", 21},
	{"log/internal/peer/peertest", 22},
	{"log/internal/peer", 21},
	{"log/internal/wire", 20},
	{"log/internal/wire/wiretest", 20},
	{"log/internal/core", 20},
	{"log/internal/meta/field", 20},
	{"log/internal/plain", 20},
	{"log/internal/replication", 20},
	{"log/internal/mailbox", 20},
	{"log/internal/acl", 20},
	{"log/internal/sasl", 20},
	{"log/internal/quota", 20},
	{"log/internal/metrics", 20},
	{"log/client", 20},
	{"statestore", 20},

	// Leaves.
	{"internal/gocall", 12},
	{"internal/bind", 11},
	{"internal/dirstore", 11},
	{"internal/fielddoc", 11},
	{"internal/vfs/pebblefs", 11},
	{"internal/vfs/vfstest", 11},
	{"operators/columnar", 10},
	{"operators/spec", 10},
	{"log/record", 10},
	{"log/internal/buffers", 10},
	{"operators/internal/regex", 10},
	{"internal/*", 10},
	{"internal/suiteseed", 5},
	{"internal/testseed", 5},
	{"internal/testwait", 5},
	{"operators/internal/typo", 5},
}

// Importers restricts heavy or replaceable modules to a few packages. Tests are exempt.
var Importers = map[string][]string{
	"github.com/cockroachdb/pebble/v2":         {"statestore", "log/internal/meta/raftlog", "internal/vfs/pebblefs"},
	"gopkg.in/yaml.v3":                         {"dsl"},
	"github.com/twmb/franz-go/pkg/kgo":         {"log/client", "cli/internal/queue"},
	"github.com/twmb/franz-go/pkg/kadm":        {"log/client", "cli/internal/remote", "cli/internal/admincmd"},
	"github.com/twmb/franz-go/pkg/sr":          {"connectors/registryclient"},
	"github.com/twmb/franz-go/pkg/kfake":       {},
	"github.com/twmb/avro":                     {},
	"github.com/jackc/pgx/v5":                  {"connectors/internal/pg", "connectors/postgres/...", "connectors/pgsink"},
	"github.com/go-sql-driver/mysql":           {"internal/mysqlconn"},
	"github.com/bufbuild/protocompile":         {"internal/schemas/protoschema"},
	"github.com/parquet-go/parquet-go":         {"connectors/codec/parquet"},
	"github.com/minio/minio-go/v7":             {"internal/objectstore"},
	"github.com/eclipse/paho.golang":           {"connectors/mqtt"},
	"github.com/expr-lang/expr":                {"operators/expr", "operators/internal/spelling"},
	"go.etcd.io/raft/v3":                       {"log/internal/meta/quorum", "log/internal/meta/raftlog", "log/internal/meta/host"},
	"github.com/spf13/cobra":                   {"cli", "cli/internal/*"},
	"github.com/prometheus/client_golang":      {"log", "log/internal/metrics", "cli/internal/nodecmd", "cli/internal/pipemetrics"},
	"go.opentelemetry.io/otel/sdk":             {"cli/internal/otlp"},
	"go.opentelemetry.io/otel/exporters":       {"cli/internal/otlp"},
	"github.com/prometheus/client_model":       {"log/internal/metrics"},
	"github.com/santhosh-tekuri/jsonschema/v6": {"connectors/codec/jsonschema", "console/internal/consoletest", "internal/schemas/jsonschema"},
	// The log itself: other packages use a client.Cluster.
	module + "/log": {"cli/internal/nodecmd", "cli/internal/pipecmd", "console/internal/consoletest", "internal/onengine/embedded"},
	// Kafka's protocol: the dataflow, its exchange, the plan and the operators know none of it.
	module + "/log/client": {
		"internal/onengine/ask", "internal/onengine/infer",
		"cli/...", "console/...", "registry/...", "connectors/...", "internal/logview", "internal/onengine/launch", "internal/onengine/embedded", ".", "engine", "engine/internal/upgrade", "engine/internal/intake",
		"engine/internal/shard", "engine/internal/state", "engine/internal/outbox", "engine/internal/committed", "engine/internal/membership", "engine/internal/access", "engine/internal/shuffle",
		"engine/internal/deadletter", "engine/internal/errorreplay", "internal/outputs",
		"engine/internal/overview", "engine/internal/statuslog", "engine/internal/commit", "engine/internal/lockstep", "internal/logrange", "internal/sinktest",
	},
	module + "/internal/vfs/vfstest": {"operators/operatortest"},
}

// free packages may import any module.
var free = []string{"bench/...", "examples/*"}

const module = "github.com/millrace/millrace"

// Limits on a file's length in lines. A file holds one concept; a test may hold a
// long table.
const (
	maxLines     = 500
	maxTestLines = 900
)
