package registry_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/schemas/registryclient"
	"github.com/millrace/millrace/log"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openLog(t *testing.T, o log.Options) (*log.Node, client.Cluster) {
	t.Helper()
	o.DataDir, o.Sync, o.Logger = t.TempDir(), "os", slog.New(slog.DiscardHandler)
	node, err := log.Open(t.Context(), o)
	must(t, err)
	t.Cleanup(func() { must(t, node.Close(context.Background())) })
	return node, node.Session(log.SessionOptions{Principal: log.EnginePrincipal})
}

// caller sends requests to a registry.
type caller struct {
	t      *testing.T
	url    string
	header http.Header
}

func serve(t *testing.T, cluster client.Cluster, a registry.Access) caller {
	web := httptest.NewServer(registry.New(cluster, nil).Handler(a))
	t.Cleanup(web.Close)
	return caller{t, web.URL, http.Header{}}
}

func open(t *testing.T, cluster client.Cluster) caller {
	return serve(t, cluster, registry.Access{Anonymous: true})
}

// do sends "METHOD PATH", and returns the status followed by the body.
func (c caller) do(request, body string) string {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	must(c.t, err)
	req.Header, req.Host = c.header, c.header.Get("Host")
	resp, err := http.DefaultClient.Do(req)
	must(c.t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	must(c.t, err)
	return fmt.Sprint(resp.StatusCode, " ", string(bytes.TrimSpace(got)))
}

func (c caller) want(request, body string, texts ...string) {
	c.t.Helper()
	got := c.do(request, body)
	for _, text := range texts {
		if !strings.Contains(got, text) {
			c.t.Errorf("%s: %.600s\nlacks %s", request, got, text)
		}
	}
}

// record returns an Avro record of one field.
func record(field string) string {
	return fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"long","default":0}]}`, field)
}

func body(schema string) string {
	text, _ := json.Marshal(map[string]string{"schema": schema})
	return string(text)
}

func TestRacingRegistriesGiveDistinctIDs(t *testing.T) {
	_, cluster := openLog(t, log.Options{})
	const writers, each = 3, 12
	var clients [writers]codec.Registry
	var got [writers][each]*codec.Schema
	var racing sync.WaitGroup
	for w := range writers {
		c, err := registryclient.New(registryclient.Options{URL: "http://in-process/", Transport: registry.New(cluster, nil).Transport(nil)})
		must(t, err)
		clients[w] = c
		racing.Go(func() {
			for i := range each {
				var err error
				if got[w][i], err = c.Register(t.Context(), "a/b c", "AVRO", record(fmt.Sprintf("f%d_%d", w, i))); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	if racing.Wait(); t.Failed() {
		return
	}
	ids, versions := map[int32]bool{}, map[int]bool{}
	for w := range writers {
		for _, s := range got[w] {
			ids[s.ID], versions[s.Version] = true, true
			if seen, err := clients[(w+1)%writers].Schema(t.Context(), codec.SchemaID{Number: s.ID}); err != nil || seen.Text != s.Text {
				t.Errorf("another registry has %v, %v for schema %d", seen, err, s.ID)
			}
		}
	}
	if len(ids) != writers*each || len(versions) != writers*each {
		t.Errorf("%d IDs and %d versions for %d schemas", len(ids), len(versions), writers*each)
	}
	if _, err := clients[0].Schema(t.Context(), codec.SchemaID{Number: 99}); !errors.Is(err, codec.ErrNoSchema) {
		t.Errorf("an unknown ID: %v", err)
	}
}
