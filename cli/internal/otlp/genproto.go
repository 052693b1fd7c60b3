//go:build pin

package otlp

// This file is never compiled. Pebble's dependencies require a genproto that still contains the
// packages that the exporter imports from their own modules, which in a Go workspace is an
// ambiguous import. The import keeps go mod tidy from dropping a newer version from go.mod.
import _ "google.golang.org/genproto/protobuf/field_mask"
