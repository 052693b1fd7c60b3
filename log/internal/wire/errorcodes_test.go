package wire

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fillCodes gives every array of a response two elements, and every error code another
// number. It is the simple walk that the fast one is compared with.
func fillCodes(v reflect.Value, next *int16, codes *[]int16) {
	for i := range v.NumField() {
		f, name := v.Field(i), v.Type().Field(i).Name
		switch {
		case name == "ErrorCode" && f.Kind() == reflect.Int16:
			*next++
			f.SetInt(int64(*next))
			*codes = append(*codes, *next)
		case f.Kind() == reflect.Struct:
			fillCodes(f, next, codes)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			f.Set(reflect.MakeSlice(f.Type(), 2, 2))
			for j := range 2 {
				fillCodes(f.Index(j), next, codes)
			}
		}
	}
}

// TestAllErrorCodesAreSeen puts a code of its own into every place of every response
// that has one.
func TestAllErrorCodesAreSeen(t *testing.T) {
	for _, key := range servedKeys(t) {
		resp := kmsg.ResponseForKey(key)
		if got := ResponseErrors(resp); got != nil {
			t.Errorf("%s: an empty response has %+v", kmsg.NameForKey(key), got)
		}
		var next int16
		var want, got []int16
		fillCodes(reflect.ValueOf(resp).Elem(), &next, &want)
		for _, f := range ResponseErrors(resp) {
			got = append(got, f.Code)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: found %v, want %v", kmsg.NameForKey(key), got, want)
		}
		if len(want) == 0 {
			t.Errorf("%s has no error code: does it call it something else?", kmsg.NameForKey(key))
		}
	}
}

func TestFaultsSayWhatTheyAreAbout(t *testing.T) {
	resp := kmsg.NewPtrProduceResponse()
	for _, name := range []string{"orders", "clicks"} {
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic = name
		for p := range int32(3) {
			partition := kmsg.NewProduceResponseTopicPartition()
			partition.Partition, partition.ErrorCode = p, kerr.MessageTooLarge.Code
			partition.ErrorMessage = new("the batch has 7 bytes")
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	got := ResponseErrors(resp)
	want := ResponseError{Code: kerr.MessageTooLarge.Code, Count: 6, About: "topic orders, partition 0", Reason: "the batch has 7 bytes"}
	if len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = "shop"
	if about := SubjectOf(join); about != "group shop" {
		t.Errorf("a JoinGroup is about %q", about)
	}
}

func BenchmarkFaultsOfProduce(b *testing.B) {
	resp := kmsg.NewPtrProduceResponse()
	resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "orders", Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}
	b.ReportAllocs()
	for b.Loop() {
		ResponseErrors(resp)
	}
}

func BenchmarkFaultsOfMetadata(b *testing.B) {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Topics = []kmsg.MetadataResponseTopic{{Partitions: make([]kmsg.MetadataResponseTopicPartition, 1000)}}
	b.ReportAllocs()
	for b.Loop() {
		ResponseErrors(resp)
	}
}

func TestErrorsOfAcknowledgementsInAFetch(t *testing.T) {
	got := ResponseErrors(&kmsg.ShareFetchResponse{Topics: []kmsg.ShareFetchResponseTopic{{
		Partitions: []kmsg.ShareFetchResponseTopicPartition{{AcknowledgeErrorCode: 121, AcknowledgeErrorMessage: new("expired")}},
	}}})
	if len(got) != 1 || got[0] != (ResponseError{121, 1, "partition 0", "expired"}) {
		t.Errorf("%+v", got)
	}
}
