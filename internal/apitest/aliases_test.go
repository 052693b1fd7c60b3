package apitest_test

import (
	"context"
	"crypto/tls"
	"encoding"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/engine"
)

// These supported types are aliases of internal ones, and apidiff does not look into those. A break fails to compile here.
var (
	_ = millrace.Decimal{Units: int64(0), Scale: uint8(0)}
	_ = millrace.Change[int]{Row: 0, Deleted: false}
	_ = millrace.Writer[int]{Write: func(context.Context, []millrace.Change[int]) error { return nil }, Close: func() error { return nil }}
	_ = millrace.Security{TLS: &tls.Config{}, Mechanism: "", User: "", Password: "", SASL: sasl.Mechanism(nil)}
	_ = millrace.StatePolicy{Drop: []string{}, Rebuild: []string{}, Beside: []string{}, AcceptGap: false, MovedOffsets: engine.FollowOffsets}

	_ error = &engine.TableError{Kind: error(nil), Table: "", Message: "", Suggestions: []string{}, Owner: nil}

	_ interface {
		fmt.Stringer
		json.Marshaler
		Float() float64
	} = millrace.Decimal{}
	_ interface {
		fmt.Stringer
		encoding.TextMarshaler
		In(*time.Location) time.Time
	} = millrace.Date(0)
	_ encoding.TextUnmarshaler = new(millrace.Date)
	_ interface {
		ID() string
		Reject(error)
	} = millrace.Change[int]{}
)
