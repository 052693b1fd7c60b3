package bind

import (
	"net"
	"net/netip"
	"net/url"
	"testing"

	"github.com/google/uuid"
	otlp "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/apipb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/typepb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestColumnsOfATeamsTypes(t *testing.T) {
	type row struct {
		netip.Addr
		ID    uuid.UUID
		Page  *url.URL
		IP    net.IP // has marshalers too, but has always been bytes
		At    *timestamppb.Timestamp
		N     *wrapperspb.Int64Value
		Extra *structpb.Struct
		Last  *stamps
	}
	const want = "{addr: string, id: string, page: string|null, ip: bytes, at: timestamp(us)|null, n: int64|null, extra: json|null, last: {at: timestamp(us)|null}}"
	if got := must(Of[row]()).Schema().String(); got != want {
		t.Errorf("the schema is %s", got)
	}
}

func TestPointerToAMessageIsARow(t *testing.T) {
	if got, want := must(Of[*apipb.Mixin]()).Schema().String(), "{name: string, root: string}"; got != want {
		t.Errorf("the schema is %s", got)
	}
	if got := must(convert[*apipb.Mixin](&apipb.Mixin{Root: "r"})); got.Root != "r" {
		t.Errorf("got %v", got)
	}
	wantError(t, second(convert[*apipb.Mixin]((*apipb.Mixin)(nil))), "the row is a nil *apipb.Mixin")
}

func TestEnumIsReadByName(t *testing.T) {
	for text, want := range map[string]typepb.Syntax{"SYNTAX_PROTO3": typepb.Syntax_SYNTAX_PROTO3, "77": 77} {
		if got := must(convert[typepb.Syntax](text)); got != want {
			t.Errorf("%s is %v", text, got)
		}
	}
	wantError(t, second(convert[typepb.Syntax]("other")), `it has no value "other"`)
}

func TestObjectWithoutValuesIsNil(t *testing.T) {
	type object struct {
		N    int
		Tags []string
	}
	type loose struct {
		N    *int
		Tags []string
	}
	if got := must(convert[struct{ O *object }](struct{ O loose }{})); got.O != nil {
		t.Errorf("a null and an empty list are %+v", got.O)
	}
	wantError(t, second(convert[struct{ O *object }](struct{ O loose }{loose{Tags: []string{"a"}}})), `"o.n" is null`)
}

func TestRemediesSuitGeneratedCode(t *testing.T) {
	wantError(t, second(Of[*otlp.KeyValue]()), "field KeyValue.Value.Value: a row cannot hold a oneof; read the record with `format: bytes`")
	wantError(t, second(Of[*descriptorpb.DescriptorProto]()), "levels; read the record with `format: bytes`")
	wantError(t, second(convert[*apipb.Mixin](struct{ Name, Root *string }{})), "declare that field optional")
	wantError(t, second(convert[uuid.UUID]("x")), "does not fit Go's uuid.UUID: invalid UUID")
}
