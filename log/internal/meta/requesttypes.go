package meta

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/plain"
	"github.com/millrace/millrace/log/internal/quota"
)

// requestFlags choose how a request is sent to the controller.
type requestFlags uint8

const (
	idempotent requestFlags = 1 << iota
	urgent
)

// requestType describes a request that nodes can forward to the controller.
type requestType struct {
	request, response reflect.Type
	flags             requestFlags
}

// requestTypes holds every request by the name of its Go type. It is read-only after init.
var requestTypes = map[string]requestType{}

// registerRequest adds a request type, from an init function. Response is any if the response
// is nil. The names of the type and of all fields are part of the protocol between nodes. An
// older controller ignores a new field, so one that changes a decision needs a feature level.
func registerRequest[Body RequestBody, Response any](flags requestFlags) {
	t := reflect.TypeFor[Body]()
	requestTypes[t.Name()] = requestType{t, reflect.TypeFor[Response](), flags}
}

func init() {
	registerRequest[CreateTopics, []TopicResult](0)
	registerRequest[DeleteTopics, []TopicResult](0)
	registerRequest[CreatePartitions, []TopicResult](0)
	registerRequest[AlterConfigs, []TopicResult](0)
	registerRequest[AlterDefaults, any](0)
	registerRequest[AlterGroupConfigs, []error](0)
	registerRequest[AlterClientQuotas, []error](0)
	registerRequest[AlterUserScramCredentials, []UserResult](0)
	registerRequest[CreateACLs, []error](0)
	registerRequest[DeleteACLs, []ACLDeletion](0)
	registerRequest[ProposeRecords, any](0)
	registerRequest[RegisterBroker, any](idempotent)
	registerRequest[MarkOpened, any](idempotent)
	registerRequest[FinalizeFeature, any](idempotent)
	registerRequest[AllocateProducerIDs, ProducerIDs](idempotent) // a lost block is never used
}

func typeOf(body RequestBody) requestType {
	kind, ok := requestTypes[reflect.TypeOf(body).Name()]
	if !ok {
		panic(fmt.Sprintf("meta: request %T is not registered", body))
	}
	return kind
}

// Idempotent reports whether a request may be sent again after an unknown outcome.
func Idempotent(body RequestBody) bool { return typeOf(body).flags&idempotent != 0 }

// Urgent reports whether a request has a connection of its own and does not wait for the local image.
func Urgent(body RequestBody) bool { return typeOf(body).flags&urgent != 0 }

// forwarded is a request in transit.
type forwarded struct {
	Type string
	Body []byte
}

// forwardedAnswer is the response to a forwarded request, or its rejection.
type forwardedAnswer struct {
	Index    uint64
	Response []byte
	Err      error
}

// EncodeRequest returns a request as it travels to the controller.
func EncodeRequest(body RequestBody) []byte {
	return wireCodec.Encode(forwarded{typeOf(body).request.Name(), wireCodec.Encode(body)})
}

// DecodeRequest reads a request that has arrived at a node. Its error is an *Error.
func DecodeRequest(b []byte, node int32) (RequestBody, error) {
	var envelope forwarded
	if err := wireCodec.Decode(b, &envelope); err != nil {
		return nil, asError(err)
	}
	kind, ok := requestTypes[envelope.Type]
	if !ok {
		return nil, Errorf(kerr.UnsupportedVersion, "the controller does not know the request %.64q: upgrade node %d", envelope.Type, node)
	}
	body, err := decodeAs(kind.request, envelope.Body)
	if err != nil {
		return nil, asError(err)
	}
	return body.(RequestBody), nil
}

// EncodeAnswer returns a response or rejection as it travels back, with the index of the
// leader's image after the request.
func EncodeAnswer(response any, index uint64, rejection error) []byte {
	answer := forwardedAnswer{Index: index, Err: rejection}
	if response != nil {
		answer.Response = wireCodec.Encode(response)
	}
	return wireCodec.Encode(answer)
}

// DecodeAnswer reads the answer to body.
func DecodeAnswer(b []byte, body RequestBody) (response any, index uint64, err error) {
	var answer forwardedAnswer
	if err := wireCodec.Decode(b, &answer); err != nil {
		return nil, 0, err
	}
	t := typeOf(body).response
	if answer.Response == nil || t.Kind() == reflect.Interface {
		return nil, answer.Index, answer.Err
	}
	response, err = decodeAs(t, answer.Response)
	return response, answer.Index, err
}

func decodeAs(t reflect.Type, b []byte) (any, error) {
	v := reflect.New(t)
	err := wireCodec.Decode(b, v.Interface())
	return v.Elem().Interface(), err
}

// wireCodec encodes requests and their answers.
var wireCodec plain.Codec

func init() {
	plain.Register(&wireCodec, func(r Record) []byte { return AppendRecord(nil, r) }, func(b []byte) (Record, error) {
		r, _, err := DecodeRecord(b)
		return r, err
	})
	sendAs(newWireError, wireError.restore)
	sendAs(newWireTopic, wireTopic.restore)
	sendAs(newWireName, wireName.restore)
	sendAs(time.Time.UnixNano, func(ns int64) time.Time { return time.Unix(0, ns) })
}

// sendAs makes wireCodec encode a T as the plain data W.
func sendAs[T, W any](convert func(T) W, restore func(W) T) {
	plain.Register(&wireCodec, func(v T) []byte { return wireCodec.Encode(convert(v)) }, func(b []byte) (T, error) {
		var w W
		err := wireCodec.Decode(b, &w)
		return restore(w), err
	})
}

// wireError is an *Error in transit.
type wireError struct {
	Code   int16
	Reason string
}

func newWireError(err error) wireError { return wireError{asError(err).Code.Code, err.Error()} }

func (w wireError) restore() error {
	return &Error{Code: cmp.Or(kerr.TypedErrorForCode(w.Code), kerr.UnknownServerError), Reason: w.Reason}
}

// wireTopic is a *Topic in transit. The receiver cannot look it up in its image, because the
// topic may be deleted or the result of a dry run.
type wireTopic struct {
	Record     TopicRecord
	Partitions []*Partition
	Configs    map[string]*Config
	Defaults   map[string]string
}

func newWireTopic(t *Topic) wireTopic {
	return wireTopic{*t.record, t.Partitions, t.configs, t.defaults}
}

func (w wireTopic) restore() *Topic {
	return &Topic{ID: w.Record.ID, Name: w.Record.Name, Internal: w.Record.Internal, Partitions: w.Partitions,
		configs: w.Configs, defaults: w.Defaults, record: &w.Record}
}

// wireName is a quota.Name that is set, in transit.
type wireName struct {
	Name  string
	Named bool
}

func newWireName(n quota.Name) (w wireName) {
	w.Name, w.Named = n.Get()
	return w
}

func (w wireName) restore() quota.Name {
	if w.Named {
		return quota.Named(w.Name)
	}
	return quota.Default
}
