package objectstore

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestAddressing(t *testing.T) {
	for _, c := range []struct{ host, setting, variable, want string }{
		{"localhost", "", "", "localhost/lake/ after prod/a/5"},
		{"localhost", "virtual", "", "lake.localhost/ after prod/a/5"},
		{"localhost", "", "virtual", "lake.localhost/ "},
		{"localhost", "path", "virtual", "localhost/lake/ "},
		{"localhost", "", "dns", "auto, path or virtual"},
		{"127.0.0.1", "virtual", "", "has an IP address"},
	} {
		t.Setenv(addressingVariable, c.variable)
		a := serve(t, func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s%s after %s</Key></Contents></ListBucketResult>", r.Host, r.URL.Path, r.FormValue("start-after"))
		})
		address := strings.TrimPrefix(a.Endpoint, "http://")
		a.Endpoint, a.Addressing = "http://"+c.host, c.setting
		f := NewFolder("lake", "prod", a)
		var got string
		conn, err := f.bucket.connect()
		if err == nil {
			conn.transport.Template.Proxy = nil
			conn.transport.Template.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) { return dial(ctx, network, address) }
			err = f.ListAfter(t.Context(), "a/", "a/5", func(key string, _ int64) { got = key })
		}
		if !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%v: %s, %v", c, got, err)
		}
	}
}
