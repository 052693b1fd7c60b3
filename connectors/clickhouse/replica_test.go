package clickhouse

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
)

// A sweep reached a replica that lacked the last inserts, and so left deleted rows for good.
func TestAReadSeesAllInserts(t *testing.T) {
	for _, c := range []struct {
		engine   string
		balanced bool
	}{{"SharedReplacingMergeTree", true}, {"ReplicatedReplacingMergeTree", false}, {"ReplicatedReplacingMergeTree", true}} {
		synced, shared := "", strings.HasPrefix(c.engine, "Shared")
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sql, _ := io.ReadAll(r.Body)
			switch get := r.URL.Query().Get; {
			case string(sql) == "SYSTEM SYNC REPLICA `d`.`t` LIGHTWEIGHT":
				synced = get("session_id")
			case shared && get("select_sequential_consistency") == "1", !c.balanced && synced != "" && get("session_id") == synced:
			case get("session_check") == "1":
				fmt.Fprint(w, "Code: 372. DB::Exception: Session not found")
			default:
				t.Errorf("%+v: %s has read a replica that lags", c, sql)
			}
		}))
		address, _ := url.Parse(web.URL)
		cs := &copies{client: &client{server: server{url: renew.Fixed(address), timeout: time.Minute}, http: web.Client()}}
		err := cs.runOn(t.Context(), &table{Database: "d", Name: "t", Engine: c.engine}, "SELECT")
		if retries := c.balanced && !shared; errors.Is(err, connectors.ErrTransient) != retries || !retries && err != nil {
			t.Errorf("%+v: got %v", c, err)
		}
		web.Close()
	}
}
