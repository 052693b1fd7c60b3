//go:build unix

package iceberg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace/millrace/conformance/rig"
)

// refuses expects one line of `lint --connect` with a problem and its remedy, and no secret.
func (j *job) refuses(problem, remedy string) {
	j.Helper()
	said := j.fails("lint --connect", problem, remedy)
	if _, rest, _ := strings.Cut(said, problem); strings.Contains(said, "wrongsecret") || !strings.Contains(strings.Split(rest, "\n")[0], remedy) {
		j.Errorf("lint says %s", said)
	}
}

// edited returns a job with the same input and data, and replacements in its pipeline.
func (j job) edited(oldAndNew ...string) *job {
	j.yaml = strings.NewReplacer(oldAndNew...).Replace(j.yaml)
	return &j
}

// namesRemedies mends one fault after the other as the messages say, and then runs the pipeline.
func namesRemedies(l lake) {
	j := l.numbersJob("setups")
	j.succeeds("explain", "if the catalog commits atomically")
	j.succeeds("lint --connect")
	j.edited("create: true", "create: false").refuses("setups.events does not exist", "CREATE TABLE setups.events (n bigint, k bigint) USING iceberg TBLPROPERTIES (")
	j.edited(l.catalog, l.catalog+"/v1").refuses("the catalog answered", "check catalog.url")
	j.edited(l.catalog, l.store.Endpoint()).refuses("the catalog answered", "catalog.url")

	l.must("create", "setups.events", "select 'a' as n", `{"format-version": "1"}`)
	l.must("create", "setups.totals", "select 0 as k, 0 as seen, 0 as total, 0 as note")
	l.py("setups.events", "table.update_schema(allow_incompatible_changes=True).add_column('must', LongType(), required=True).commit()")
	l.py("setups.totals", "table.update_spec().add_field('seen', BucketTransform(4), 'b').add_identity('k').commit()")
	for _, c := range []struct{ table, problem, remedy, mend string }{
		{"events", "has format version 1", "SET TBLPROPERTIES ('format-version' = '2');", "transaction().upgrade_table_version(2).commit_transaction()"},
		{"events", "has no column k", "ADD COLUMN k bigint;", "update_schema().add_column('k', LongType()).commit()"},
		{"events", "is string, but the rows have bigint", "DROP COLUMN n;", "update_schema().delete_column('n').add_column('n', LongType()).commit()"},
		{"events", "requires the column must", "ALTER COLUMN must DROP NOT NULL;", "update_schema().make_column_optional('must').commit()"},
		{"totals", "which a mirror would lose", "DROP COLUMN note;", "update_schema().delete_column('note').commit()"},
		{"totals", "which the sink cannot write", "DROP PARTITION FIELD bucket(4, seen);", "update_spec().remove_field('b').commit()"},
		{"totals", "a mirror cannot be partitioned", "DROP PARTITION FIELD k;", "update_spec().remove_field('k').commit()"},
	} {
		j.refuses(c.problem, "ALTER TABLE setups."+c.table+" "+c.remedy)
		l.py("setups."+c.table, "table."+c.mend)
	}

	j.edited("create: true", "access_key: testkey, secret_key: wrongsecret").refuses("s3://lake", "correct the access key")
	j.edited("create: true", "credentials: catalog").refuses("the catalog vends no keys", "set credentials: keys")
	l.py("setups.events", "table.transaction().set_properties({'write.data.path': 'gs://later'}).commit_transaction()")
	j.refuses("the sink supports only S3", "begins with s3://")
	l.py("setups.events", "table.transaction().set_properties({'write.data.path': 's3://later'}).commit_transaction()")
	j.refuses("later", "aws s3 mb s3://later")
	l.store.CreateBucket("later")

	j.succeeds("run")
	l.expectOf("pyiceberg duckdb", "setups.events", "select null, k, n from ("+events(0, 10)+")")
	l.expect("setups.totals", totals(10))
}

// renewsCredentials reaches the catalog through a gateway that revokes its tokens at the first commit, and vends MinIO's
// temporary keys.
func renewsCredentials(l lake) {
	role := credentials.STSAssumeRole{STSEndpoint: l.store.Endpoint(), Options: credentials.STSAssumeRoleOptions{AccessKey: rig.AccessKey, SecretKey: rig.SecretKey}}
	keys, err := role.RetrieveWithCredContext(nil)
	if err != nil {
		l.Fatal(err)
	}
	grants, _ := json.Marshal([]any{map[string]any{"prefix": "s3://lake/vended", "config": map[string]string{"s3.endpoint": l.store.Endpoint(),
		"s3.access-key-id": keys.AccessKeyID, "s3.secret-access-key": keys.SecretAccessKey, "s3.session-token": keys.SessionToken}}})
	catalog := forwardTo(l.catalog)
	catalog.ModifyResponse = func(r *http.Response) error {
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if r.Request.Header.Get("X-Iceberg-Access-Delegation") == "vended-credentials" {
			body = bytes.Replace(body, []byte(`"metadata":`), fmt.Appendf(nil, `"storage-credentials": %s, "metadata":`, grants), 1)
		}
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	var issued, revoked atomic.Int64
	gateway := l.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var token int64
		_, _ = fmt.Sscanf(r.Header.Get("Authorization"), "Bearer %d", &token)
		if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/tables/") {
			revoked.CompareAndSwap(0, issued.Load())
		}
		switch {
		case r.URL.Path == "/v1/oauth/tokens" && r.FormValue("client_secret") == "rightsecret":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token": "%d", "token_type": "bearer", "expires_in": 3600}`, issued.Add(1))
		case token > revoked.Load():
			catalog.ServeHTTP(w, r)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))

	const login = "oauth: {client_id: millrace, client_secret: rightsecret}"
	j := l.numbersJob("vended", "credentials: catalog").edited(l.catalog, fmt.Sprintf("{url: %q, %s}", gateway, login))
	j.edited(login, "token: wrongsecret").refuses("the catalog answered 401", "give valid credentials")
	j.edited("rightsecret", "wrongsecret").refuses("the endpoint answered 401", "correct client_id, client_secret")
	j.succeeds("run")
	l.expect("vended.events", events(0, 10))
	l.expect("vended.totals", totals(10))
}
