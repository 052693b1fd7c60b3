package route

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
)

func TestForwardedRequestKeepsItsCaller(t *testing.T) {
	for method, host := range map[string]string{methodRequest: "", methodRequestFrom: "192.0.2.1"} {
		inCluster(t, func(t *testing.T, c cluster) {
			caller := server.Caller{Principal: "User:anna", ClientID: "shop", Listener: "SASL", Host: host}
			c[2].serve = func(got server.Caller, req kmsg.Request) (kmsg.Response, error) {
				if r := req.(*kmsg.HeartbeatRequest); got != caller || r.Version != 4 || r.MemberID != "m" {
					t.Errorf("%+v sends %+v", got, r)
				}
				return &kmsg.HeartbeatResponse{Version: 4, ErrorCode: 27}, nil
			}
			resp, err := c[1].requests.Route(t.Context(), caller, &kmsg.HeartbeatRequest{Version: 4, Group: keyOf(2), MemberID: "m"})
			if err != nil || resp.(*kmsg.HeartbeatResponse).ErrorCode != 27 {
				t.Errorf("%+v, %v", resp, err)
			}
			if got := c[2].received(); !slices.Equal(got, []string{method}) {
				t.Errorf("host %q: sent as %v, want %s", host, got, method)
			}
		})
	}
}

// A node with older metadata would authorize by ACLs that the caller has already changed.
func TestReceiverCatchesUpWithTheSendersMetadata(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		c[2].serve = func(_ server.Caller, req kmsg.Request) (kmsg.Response, error) { return req.ResponseKind(), nil }
		c[1].learn()
		result := begin(func() error {
			_, err := c[1].requests.Send(t.Context(), 2, server.Caller{}, kmsg.NewPtrListGroupsRequest())
			return err
		})
		if len(result) > 0 {
			t.Fatal("served with older metadata")
		}
		if c[2].learn(); <-result != nil {
			t.Error("not served with the same metadata")
		}
	})
}

func TestRouteMergesAllAnswersOrFails(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		for id, n := range c {
			n.serve = func(_ server.Caller, req kmsg.Request) (kmsg.Response, error) {
				resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
				for _, g := range req.(*kmsg.DeleteGroupsRequest).Groups {
					resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: fmt.Sprint(g, " at ", id)})
				}
				return resp, nil
			}
		}
		req := &kmsg.DeleteGroupsRequest{Groups: []string{keyOf(1), keyOf(2), keyOf(3)}}
		resp, err := c[1].requests.Route(t.Context(), server.Caller{}, req)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, g := range resp.(*kmsg.DeleteGroupsResponse).Groups {
			got = append(got, g.Group)
		}
		if want := []string{keyOf(1) + " at 1", keyOf(2) + " at 2", keyOf(3) + " at 3"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}

		broken := errors.New("broken")
		c[3].serve = func(server.Caller, kmsg.Request) (kmsg.Response, error) { return nil, broken }
		if resp, err := c[1].requests.Route(t.Context(), server.Caller{}, req); !errors.Is(err, broken) {
			t.Errorf("without one answer: %+v, %v", resp, err)
		}
	})
}
