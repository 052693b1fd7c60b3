// Package otlp exports spans over OTLP/HTTP, as the standard OTEL_* environment variables
// configure it. The OpenTelemetry SDK does the work. This package decides whether to export at
// all, and keeps a dead collector from delaying the process or filling its log.
package otlp

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/net/tracecontext"
)

// flushTimeout is how long the process waits for the collector before it exits.
const flushTimeout = time.Second

// defaultTimeout is the specification's limit on one request.
const defaultTimeout = 10 * time.Second

// defaultEndpoint is the specification's. The SDK's own default is https.
const defaultEndpoint = "http://localhost:4318/v1/traces"

// Start returns a provider that exports spans in the background, or nil if the environment
// configures none. stop sends what remains.
//
// A bad setting is only logged: platforms often set these variables for all their processes, and
// a pipeline matters more than its traces.
func Start(ctx context.Context, version string, logger *slog.Logger) (provider trace.TracerProvider, stop func()) {
	if _, unsupported := tracecontext.FromEnv(); len(unsupported) > 0 {
		logger.Warn("OTEL_PROPAGATORS has values that are ignored; use tracecontext, baggage or none", "ignored", strings.Join(unsupported, ","))
	}
	p, err := newProvider(ctx, version, logger)
	if err != nil {
		logger.Warn("traces are not exported", "error", err)
	}
	if p == nil {
		return nil, func() {}
	}
	return p, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if err := p.Shutdown(ctx); err != nil {
			otel.Handle(err)
		}
	}
}

func newProvider(ctx context.Context, version string, logger *slog.Logger) (*sdk.TracerProvider, error) {
	if on, err := enabled(); !on {
		return nil, err
	}
	w := &warner{logger: logger}
	otel.SetErrorHandler(w)
	otel.SetLogger(logr.New(w))
	var options []otlptracehttp.Option
	if _, endpoint := setting("ENDPOINT"); endpoint == "" {
		options = append(options, otlptracehttp.WithEndpointURL(defaultEndpoint))
	}
	if _, protocol := setting("PROTOCOL"); strings.EqualFold(protocol, "http/json") { // the SDK knows only lower case
		options = append(options, otlptracehttp.WithEncoding(otlptracehttp.EncodingJSON))
	}
	if client := renewingClient(logger); client != nil {
		options = append(options, otlptracehttp.WithHTTPClient(client))
	}
	exporter, err := otlptracehttp.New(ctx, options...)
	if err != nil {
		return nil, err
	}
	service, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", "millrace"), attribute.String("service.version", version)), resource.WithFromEnv())
	if err != nil {
		w.Handle(err) // the valid attributes are still used
	}
	return sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(service)), nil
}

// renewingClient returns a client that follows the certificates' files, which the SDK reads only once. It returns
// nil if there are none, or if one is unusable, which the SDK reports.
func renewingClient(logger *slog.Logger) *http.Client {
	value := func(suffix string) string {
		_, text := setting(suffix)
		return text
	}
	authorities, badCA := renew.Authorities(value("CERTIFICATE"), logger)
	pair, badPair := renew.KeyPair(value("CLIENT_CERTIFICATE"), value("CLIENT_KEY"), logger)
	if badCA != nil || badPair != nil || authorities == nil && pair == nil {
		return nil
	}
	timeout := defaultTimeout // the SDK leaves it to such a client
	if ms, err := strconv.Atoi(value("TIMEOUT")); err == nil {
		timeout = time.Duration(ms) * time.Millisecond
	}
	return &http.Client{Timeout: timeout, Transport: &renew.Transport{
		TLS:      &renew.TLS{Pair: pair, Authorities: authorities},
		Template: &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute},
	}}
}

// enabled reports whether the environment asks for an export that is possible.
func enabled() (bool, error) {
	exporter := strings.ToLower(strings.ReplaceAll(os.Getenv("OTEL_TRACES_EXPORTER"), " ", ""))
	name, endpoint := setting("ENDPOINT")
	switch {
	case strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true"), exporter == "none", exporter == "" && endpoint == "":
		return false, nil
	case exporter != "" && !slices.Contains(strings.Split(exporter, ","), "otlp"):
		return false, fmt.Errorf("OTEL_TRACES_EXPORTER is %q; use otlp or none", exporter)
	}
	// The SDK would fall back to localhost. The value is not shown: it can contain a password.
	if u, err := url.Parse(cmp.Or(endpoint, defaultEndpoint)); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return false, fmt.Errorf("%s is not an HTTP URL; write it as http://HOST:4318", name)
	}
	if name, protocol := setting("PROTOCOL"); !slices.Contains([]string{"", "http/protobuf", "http/json"}, strings.ToLower(protocol)) {
		return false, fmt.Errorf("%s is %q; use http/protobuf and the collector's HTTP port, usually 4318", name, protocol)
	}
	return true, nil
}

// setting returns the variable that decides an exporter setting for traces, and its value.
func setting(suffix string) (name, value string) {
	if name = "OTEL_EXPORTER_OTLP_TRACES_" + suffix; os.Getenv(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + suffix
	}
	return name, strings.TrimSpace(os.Getenv(name))
}
