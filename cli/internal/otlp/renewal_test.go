package otlp

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
)

func TestTheCollectorsAuthorityIsFollowed(t *testing.T) {
	collector := httptest.NewTLSServer(http.NotFoundHandler())
	defer collector.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", ca)
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "60000")
	client := renewingClient(nil)
	response, err := client.Get(collector.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if client.Timeout != time.Minute || !client.Transport.(*renew.Transport).TLS.Authorities.Renewable() {
		t.Errorf("%+v", client)
	}
}
