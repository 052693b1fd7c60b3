package postgres

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

func parse(source string) (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", []byte("pipeline: p\nsources:\n  rows: {"+source+"}\nsinks:\n  out: {from: rows, stdout: {}}\n"), dsl.Catalog{})
}

func TestWrongDeclarations(t *testing.T) {
	const verb, schema = "postgres: {url: 'postgres://u:hunter2@127.0.0.1/db', table: ", ", schema: {id: int64}"
	for source, want := range map[string]string{
		"postgres: {url: 'mysql://u:hunter2@127.0.0.1', table: t}" + schema: "must begin with postgres://",
		verb + "t}":              "needs a schema",
		verb + "t}" + schema:     "an update or a delete", // those were ignored without a word
		verb + "a.b.c}" + schema: "want table or schema.table",
		verb + "t, changes: inserts, slot: My-Slot}" + schema:   "lower-case",
		verb + "t, changes: all}, table: {key: id}" + schema:    "follows every change",
		verb + "t}, table: {key: k}, record: {k: lsn}" + schema: `key column "k"`,
	} {
		if _, err := parse(source); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}

func TestASlotBelongsToOnePipeline(t *testing.T) {
	pipelines := []string{"shop", "shops", "shop_eu", "shop-eu"}
	for _, owner := range pipelines {
		for _, node := range []string{"orders", "eu_orders", "eu-orders"} {
			for _, pipeline := range pipelines {
				if slot := separateSlot(owner, node); isSeparateSlot(pipeline, slot) != (pipeline == owner) {
					t.Errorf("pipeline %s is wrong about the slot %s of %s", pipeline, slot, owner)
				}
			}
		}
	}
}

func TestDefaultSlotsAreValidAndDistinct(t *testing.T) {
	long := strings.Repeat("x", 60)
	var slots []string
	for _, names := range [][2]string{{"shop", "orders"}, {"a", "b_c"}, {"a_b", "c"}, {"a-b", "c"}, {"A", "b_c"}, {long, "a"}, {long, "b"}} {
		slot := separateSlot(names[0], names[1])
		if !slotPattern.MatchString(slot) || slices.Contains(slots, slot) {
			t.Errorf("%q gives %s", names, slot)
		}
		slots = append(slots, slot)
	}
	if slots[0] != "millrace_shop_orders" || slots[3] != "millrace_a_b_c_bddcc9c2" {
		t.Errorf("the slots of running pipelines have changed their names: %q", slots)
	}
}

func TestAForeignPositionIsRejected(t *testing.T) {
	for _, pos := range []string{"\x00\x01", `{"version":3}`, "{}"} {
		if _, err := decodePosition([]byte(pos)); err == nil {
			t.Errorf("%q was accepted", pos)
		}
	}
}

type outages chan error

func (o outages) Outage(err error) {
	select {
	case o <- err:
	default:
	}
}
func (outages) Backlog(int64)         {}
func (outages) Snapshot(int64, int64) {}

func TestAnOutageIsReportedAndKeepsThePosition(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close()
		}
	}()
	g, err := parse("postgres: {url: 'postgres://u:hunter2@" + listener.Addr().String() + "/db', table: t, changes: inserts}, schema: {id: int64}")
	if err != nil {
		t.Fatal(err)
	}
	reported, pos := make(outages), position{Version: positionVersion, LSN: 7, Last: commit{LSN: 7}}.encode()
	src, _ := g.Nodes[0].Source.New(connectors.Env{}.WithService(reported), nil)
	defer src.Close()
	r, err := src.Open(t.Context(), connectors.Split{}, pos)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for range 2 {
		if err := <-reported; !errors.Is(err, connectors.ErrTransient) || strings.Contains(err.Error(), "hunter2") {
			t.Fatalf("reported %v", err)
		}
	}
	if read, err := r.Read(t.Context()); err != nil || read.AtEnd || read.Loaded || read.Batch.Rows > 0 || !slices.Equal(read.Next, pos) {
		t.Errorf("got %+v, %v", read, err)
	}
}
