package iceberg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
)

func TestATableIsCreatedWithoutARow(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	before := must(r.verify())
	d := r.next()
	d.To = d.From
	r.deliver(d)
	if after := must(r.verify()); !before.Behind || after.Behind || len(r.Table(tableName).Snapshots) > 0 {
		t.Fatalf("found %+v, and then %+v", before, after)
	}
}

// Like AWS Glue, this catalog chooses no folder.
func TestLocation(t *testing.T) {
	for _, c := range []struct{ option, namespace, want string }{
		{"", "s3://lake/web/", "s3://lake/web/t-"},
		{"location: s3://lake/own", "s3://lake/web", "s3://lake/own/t-"},
		{"", "", "set the sink's option location"},
	} {
		r := newRig(t, "n: int64", "", c.option)
		var asked atomic.Value
		r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
			switch req.URL.Path {
			case "/v1/main/namespaces/web":
				fmt.Fprintf(w, `{"properties": {"location": %q}}`, c.namespace)
				return
			case "/v1/main/namespaces/web/tables":
				var request struct{ Location string }
				body := must(io.ReadAll(req.Body))
				if json.Unmarshal(body, &request) != nil || request.Location == "" {
					icebergtest.Refuse(w, http.StatusBadRequest, "Location information cannot be null while creating an iceberg table")
					return
				}
				asked.Store(request.Location)
				req.Body = io.NopCloser(bytes.NewReader(body))
			}
			server.ServeHTTP(w, req)
		})
		if _, err := r.try(r.next(n(1))); err != nil {
			wantText(t, err, c.want)
		} else {
			wantText(t, asked.Load(), c.want)
		}
	}
	s := newServer(t)
	wantText(t, rigOn(t, s, "n: int64", "", s.Options()+", table: web.t, location: s3://lake").check(), "LOCATION 's3://lake/t-", "'"+expireProperty+"' = 'true'")
}

func TestS3TablesExpiresItsOwnSnapshots(t *testing.T) {
	for _, keys := range []string{"sigv4: {service: s3tables, region: here}", "warehouse: '1:s3tablescatalog/lake'"} {
		r := withCatalog(t, newServer(t), keys, tableName)
		r.send(n(1))
		if properties := fmt.Sprint(r.Table(tableName).Properties); strings.Contains(properties, "expire") {
			t.Errorf("%s: the table has %s", keys, properties)
		}
		r.expireAfter("1")
		r.tag(0)
		must(0, r.check())
		wantText(t, &r.warnings, "UNSET TBLPROPERTIES ('"+table.MaxAgeProperty, "while it has tags")
	}
}

func TestTheCatalogOverridesThePrefix(t *testing.T) {
	r := withCatalog(t, newServer(t), "prefix: other", tableName)
	r.send(n(1))
	r.wantRows(n(1))
}

// The token expires whenever a data file is written.
func TestCommitsUseTheTokenOfTheTable(t *testing.T) {
	r := withCatalog(t, newServer(t), "token: own", tableName)
	var valid atomic.Int32
	r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		if isData(req) {
			valid.Add(1)
		}
		switch token := fmt.Sprint("table", valid.Load()); {
		case isCommit(req) && req.Header.Get("Authorization") != "Bearer "+token:
			icebergtest.Refuse(w, http.StatusUnauthorized, "not the table's token")
		case isCatalog(req) && req.Method == http.MethodGet && r.Table(tableName) != nil:
			loaded := httptest.NewRecorder()
			server.ServeHTTP(loaded, req)
			fmt.Fprintf(w, `{"config": {"token": %q}, %s`, token, loaded.Body.Bytes()[1:])
		default:
			server.ServeHTTP(w, req)
		}
	})
	for i := range 3 {
		r.send(n(i))
		r.age()
	}
	if snapshots := r.Table(tableName).Snapshots; len(snapshots) != 2 {
		t.Errorf("%d snapshots, and the warnings: %s", len(snapshots), &r.warnings)
	}
}
