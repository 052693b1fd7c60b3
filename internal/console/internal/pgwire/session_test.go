package pgwire

import (
	"flag"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/internal/console/internal/queries"
)

var update = flag.Bool("update", false, "rewrite the answers in testdata")

var (
	bind              = &pgproto3.Bind{}
	execute           = &pgproto3.Execute{}
	syncUp            = &pgproto3.Sync{}
	describeStatement = &pgproto3.Describe{ObjectType: statementObject}
	describePortal    = &pgproto3.Describe{ObjectType: portalObject}
)

func parse(text string, types ...uint32) *pgproto3.Parse {
	return &pgproto3.Parse{Query: text, ParameterOIDs: types}
}

func TestSimpleQueries(t *testing.T) {
	const path = "testdata/simple.txt"
	script, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	withServer(t, func(f *fixture) {
		c := f.connect()
		for line := range strings.Lines(string(script)) {
			if !strings.HasPrefix(line, "\t") {
				got.WriteString(line)
			}
			if !strings.ContainsAny(line[:1], "\t\n#") {
				got.WriteString("\t" + c.exchange(query(line)) + "\n")
			}
		}
	})
	if *update {
		err = os.WriteFile(path, []byte(got.String()), 0o644)
	} else if got.String() != string(script) {
		t.Errorf("the answers differ from %s; see how with -update and git diff", path)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestParameters(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		c.expect("ParseComplete; [1082 1082 1082]; n:25/0", parse("select $1, '$9', $3", pgtype.Int2OID), describeStatement, &pgproto3.Flush{})
		values := &pgproto3.Bind{ParameterFormatCodes: []int16{1, 0, 1}, Parameters: [][]byte{{0, 1}, {}, {7}}, ResultFormatCodes: []int16{1}}
		c.expect(`BindComplete; n:25/1; [Europe/Oslo [shop] smallint/smallint/"\x00\x01" //"" /date/"\a"]; SELECT 1; I`, values, describePortal, execute, syncUp)
		c.expect("ERROR 08P01; I", bind, execute, syncUp)
		c.expect("ERROR 0A000; I", parse("select $1", pgtype.PointOID), syncUp)
		c.expect("ERROR 42601; I", parse("select 1; select 2"), syncUp)
		c.expect("ERROR 22021; I", parse("select '\xff'"), syncUp)
	})
}

func TestSetConfigWithParameters(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		values := func(local byte) *pgproto3.Bind {
			return &pgproto3.Bind{ParameterFormatCodes: []int16{1}, Parameters: [][]byte{[]byte("TimeZone"), []byte("UTC"), {local}}}
		}
		c.expect("ParseComplete; [25 25 16]; set_config:25/0; I", parse("select set_config($1, $2, $3)"), describeStatement, syncUp)
		c.expect("BindComplete; set_config:25/0; I", values(0), describePortal, syncUp)
		c.expect("BindComplete; [UTC]; SELECT 1; I", values(1), execute, syncUp)
		c.expect("BindComplete; [UTC]; SELECT 1; TimeZone=UTC; I", values(0), execute, syncUp)
	})
}

func TestErrorSkipsMessagesUntilSync(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		c.expect("ParseComplete; BindComplete; ERROR 42601 at 8", parse("select wrong"), bind, execute, parse("select 1"), bind, execute)
		c.expect("I; ParseComplete; BindComplete; NoData; EmptyQueryResponse; I", syncUp, parse("-- ping"), bind, describePortal, execute, syncUp)
	})
}

func TestStatementsAndPortals(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		named, open := &pgproto3.Parse{Name: "s", Query: "select 3"}, &pgproto3.Bind{DestinationPortal: "p", PreparedStatement: "s"}
		fetch := &pgproto3.Execute{Portal: "p", MaxRows: 2}
		c.expect("ParseComplete; ERROR 42P05; I", named, named, syncUp)
		c.expect("BindComplete; [0]; [1]; PortalSuspended; I; ERROR 34000; I", open, fetch, syncUp, fetch, syncUp)
		c.expect("BEGIN; T; BindComplete; [0]; [1]; PortalSuspended; T", query("begin"), open, fetch, syncUp)
		c.expect("[2]; SELECT 1; SELECT 0; COMMIT; I", fetch, fetch, query("commit"))
		f.host.retyped.Store(true)
		c.expect("BindComplete; ERROR 0A000; I", open, fetch, syncUp)
		c.expect("CloseComplete; ERROR 26000; I", &pgproto3.Close{ObjectType: statementObject, Name: "s"}, open, syncUp)
	})
}

func TestRestOfAnAnswerExpires(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		c.exchange(query("begin"), parse("select 3"), bind, &pgproto3.Execute{MaxRows: 1}, syncUp)
		time.Sleep(queries.SendTimeout)
		c.expect("")
		if open := f.host.open.Load(); open != 0 {
			f.Errorf("%d answers are open", open)
		}
		c.expect("ERROR 57014; E; ROLLBACK; I", execute, syncUp, query("rollback"))
	})
}

func TestCancelAndTimeout(t *testing.T) {
	withServer(t, func(f *fixture) {
		c, other := f.connect("options", "-c statement_timeout=5s"), f.connect()
		cancel := func(key pgproto3.BackendKeyData) {
			f.clientOf(f.dial()).expect("closed", &pgproto3.CancelRequest{ProcessID: key.ProcessID, SecretKey: key.SecretKey})
		}
		cancel(c.key) // nothing runs
		c.expect("", query("select hang"))
		other.expect("", query("select hang"))
		cancel(pgproto3.BackendKeyData{ProcessID: c.key.ProcessID, SecretKey: other.key.SecretKey})
		c.expect("")
		cancel(c.key)
		c.expect("ERROR 57014; I")
		c.expect("", query("select hang"))
		time.Sleep(5 * time.Second)
		c.expect("ERROR 57014; I")
		other.expect("")
		f.server.Close()
		other.expect("FATAL 57P01; closed")
		c.expect("FATAL 57P01; closed")
	})
}

func TestLoginIsCheckedAtEachStatement(t *testing.T) {
	withServer(t, func(f *fixture) {
		c := f.connect()
		c.expect("ParseComplete; I", parse("select 1"), syncUp)
		f.host.revoked.Store(true)
		c.expect("FATAL 28000; closed", bind, execute, syncUp)
	})
}

func TestGreedyClientsLeaveOthersRunning(t *testing.T) {
	withServer(t, func(f *fixture) {
		other := f.connect()
		f.connect().expect("FATAL 54000; closed", query(strings.Repeat(" ", maxMessageBytes)))

		hoarder := f.connect()
		for n, size := 0, 1<<19; size > 100; n++ {
			if hoarder.exchange(&pgproto3.Parse{Name: strconv.Itoa(n), Query: "select" + strings.Repeat(" ", size)}, syncUp) != "ParseComplete; I" {
				size /= 2
			}
		}
		hoarder.expect("ERROR 53000; I", parse("select "+strings.Repeat(" ", 1000)), syncUp)

		deaf := f.dial()
		messages, _ := startup().Encode(nil)
		messages, _ = query("select 60000").Encode(messages)
		go deaf.Write(messages)
		_, _ = io.CopyN(io.Discard, deaf, 1000)

		other.expect("ParseComplete; BindComplete; [0]; SELECT 1; I", parse("select 1"), bind, execute, syncUp)
		hoarder.expect("DEALLOCATE ALL; I", query("deallocate all"))
		time.Sleep(queries.SendTimeout)
		other.expect("")
		if open, used := f.host.open.Load(), f.server.budget.used.Load(); open != 0 || used != 0 {
			f.Errorf("%d answers and %d bytes are left", open, used)
		}
	})
}

// FuzzSession sends any bytes after a login. The session must end, give everything back, and leave another working.
func FuzzSession(f *testing.F) {
	for _, messages := range [][]pgproto3.FrontendMessage{
		{query("begin; savepoint a; set local time zone 'UTC'; rollback to a; show all; select 2; commit; discard all")},
		{parse("select $1", 23), describeStatement, &pgproto3.Bind{ParameterFormatCodes: []int16{1}, Parameters: [][]byte{{1}}}, describePortal, execute, syncUp},
		{query("begin"), parse("select 5"), bind, &pgproto3.Execute{MaxRows: 1}, &pgproto3.Flush{}, &pgproto3.Close{ObjectType: portalObject}, &pgproto3.Terminate{}},
		{parse("close all"), bind, execute, execute, parse("show x"), describeStatement, syncUp, &pgproto3.FunctionCall{}},
	} {
		var seed []byte
		for _, m := range messages {
			seed, _ = m.Encode(seed)
		}
		f.Add(true, seed)
	}
	first, _ := startup("options", `-c TimeZone=UTC --a-b=c\ d`, "_pq_.x", "").Encode(nil)
	f.Add(false, first)
	f.Fuzz(func(t *testing.T, loggedIn bool, input []byte) {
		withServer(t, func(f *fixture) {
			other, conn := f.connect(), f.dial()
			if loggedIn {
				first, _ := startup().Encode(nil)
				input = append(first, input...)
			}
			go io.Copy(io.Discard, conn)
			go conn.Write(input)
			other.expect("n:25/0; [0]; SELECT 1; I", query("select 1"))
		})
	})
}
