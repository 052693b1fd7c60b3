package pgwire

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// openPortals opens portals of the unnamed statement until one is refused or it has most, and returns how many it has.
func (c *client) openPortals(most int) (count int) {
	c.Helper()
	for ; count < most; count++ {
		name := strconv.Itoa(count)
		got := c.exchange(&pgproto3.Bind{DestinationPortal: name}, &pgproto3.Execute{Portal: name, MaxRows: 1}, syncUp)
		if strings.HasSuffix(got, "ERROR 53000; E") {
			break
		}
		if !strings.HasSuffix(got, "PortalSuspended; T") {
			c.Fatalf("the portal %s gives %s", name, got)
		}
	}
	return count
}

// A thousand open portals of SHOW ALL took 440 MiB, since nothing counted their rows.
func TestRowsOfShowCount(t *testing.T) {
	withServer(t, func(f *fixture) {
		const settings, settingBytes = 100, 4000
		c := f.connect()
		for i := range settings {
			c.expect("SET; I", query(fmt.Sprintf("set z.s%d = '%s'", i, strings.Repeat("x", settingBytes))))
		}
		c.exchange(query("begin"), parse("show all"), syncUp)
		if count, fit := c.openPortals(1000), allKeptBytes/settings/settingBytes; count > fit || count < fit/2 {
			f.Errorf("%d portals are open, and %d fit", count, fit)
		}
		f.connect().expect("n:25/0; [0]; SELECT 1; I", query("select 1"))
		c.expect("ROLLBACK; I; BEGIN; T; ParseComplete; T", query("rollback"), query("begin"), parse("select 2"), syncUp)
		before := f.server.budget.used.Load()
		if count, bytes := c.openPortals(500), f.server.budget.used.Load()-before; count != 500 || bytes < 500*readBytes {
			f.Errorf("%d portals of a query count as %d bytes", count, bytes)
		}
	})
}

func TestStatementCountsUntilItsLastPortalCloses(t *testing.T) {
	withServer(t, func(f *fixture) {
		const size = 4 * ownBytes
		c := f.connect()
		c.exchange(query("begin"), parse("select"+strings.Repeat(" ", size)), bind, &pgproto3.Close{ObjectType: statementObject}, syncUp)
		if used := f.server.budget.used.Load(); used < size-ownBytes || used > size {
			f.Errorf("%d bytes count", used)
		}
		c.expect("COMMIT; I", query("commit"))
		if used := f.server.budget.used.Load(); used != 0 {
			f.Errorf("%d bytes are left", used)
		}
	})
}

// An idle session kept its last message of each type, and the room of all statements and savepoints that it had once had.
func TestSessionKeepsNothingUncounted(t *testing.T) {
	heapBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // pools keep their buffers for one more cycle
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	withServer(t, func(f *fixture) {
		c := f.connect()
		before := heapBytes()
		c.exchange(query("begin; savepoint first"))
		for round := range 20 {
			var messages []pgproto3.FrontendMessage
			for i := range 1000 {
				messages = append(messages, &pgproto3.Parse{Name: fmt.Sprint(round, " ", i), Query: "select 1"})
			}
			c.exchange(append(messages, query(strings.Repeat("savepoint a; set b = c;", 1000)))...)
		}
		long := strings.Repeat(" ", maxMessageBytes-100)
		c.expect("CloseComplete; ROLLBACK; DEALLOCATE ALL; T", &pgproto3.Close{ObjectType: portalObject, Name: long}, query("rollback to first; deallocate all;"+long))
		if grown := heapBytes() - before; grown > 4*ownBytes {
			f.Errorf("the session keeps %d bytes", grown)
		}
	})
}

func TestNumberOfSettingsIsBounded(t *testing.T) {
	withServer(t, func(f *fixture) {
		var pairs []string
		var script strings.Builder
		for i := range maxSettings {
			pairs = append(pairs, fmt.Sprint("s", i), "")
			fmt.Fprintf(&script, "set s%d = 1; set local s%[1]d to default;", i)
		}
		if got := f.clientOf(f.dial()).exchange(startup(pairs...)); !strings.HasPrefix(got, "FATAL 54000") {
			f.Errorf("too many settings at startup give %.100s", got)
		}
		if got := f.connect().exchange(query(script.String())); !strings.HasSuffix(got, "ERROR 54000; I") {
			f.Errorf("too many hidden settings give %.100s", got)
		}
	})
}
