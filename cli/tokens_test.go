package cli

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tokenBroker starts a broker with the one topic "orders". It admits a client whose only SASL
// message contains all of want.
func tokenBroker(t *testing.T, mechanism string, want ...string) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	answer := func(req kmsg.Request, admitted *bool) kmsg.Response {
		switch resp := req.ResponseKind().(type) {
		case *kmsg.ApiVersionsResponse:
			for key, version := range map[kmsg.Key]int16{kmsg.ApiVersions: 3, kmsg.SASLHandshake: 1, kmsg.SASLAuthenticate: 1, kmsg.Metadata: 8} {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
			}
			return resp
		case *kmsg.SASLHandshakeResponse:
			if req.(*kmsg.SASLHandshakeRequest).Mechanism != mechanism {
				resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
			}
			return resp
		case *kmsg.SASLAuthenticateResponse:
			for _, part := range want {
				if !strings.Contains(string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes), part) {
					resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
				}
			}
			if *admitted = resp.ErrorCode == 0; mechanism == "AWS_MSK_IAM" {
				resp.SASLAuthBytes = []byte(`{"version":"2020_10_22","request-id":"1"}`)
			}
			return resp
		case *kmsg.MetadataResponse:
			resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(l.Addr().(*net.TCPAddr).Port)}}
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders")}}
			if *admitted {
				return resp
			}
		}
		return nil
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { l.Close(); serving.Wait() })
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				for admitted := false; serveRequest(conn, func(req kmsg.Request) kmsg.Response { return answer(req, &admitted) }); {
				}
			})
		}
	})
	return l.Addr().String()
}

// serveRequest answers one request, and reports whether the connection stays open. Only
// ApiVersions may be flexible.
func serveRequest(conn net.Conn, answer func(kmsg.Request) kmsg.Response) bool {
	var size uint32
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return false
	}
	r := kbin.Reader{Src: make([]byte, size)}
	if _, err := io.ReadFull(conn, r.Src); err != nil {
		return false
	}
	req := kmsg.RequestForKey(r.Int16())
	req.SetVersion(r.Int16())
	id, _ := r.Int32(), r.NullableString()
	if !req.IsFlexible() && req.ReadFrom(r.Src) != nil {
		return false
	}
	resp := answer(req)
	if resp == nil {
		return false
	}
	body := resp.AppendTo(kbin.AppendInt32(nil, id))
	_, err := conn.Write(append(kbin.AppendInt32(nil, int32(len(body))), body...))
	return err == nil
}

func TestOAuthBearer(t *testing.T) {
	do := ownProfiles(t)
	list := "topic list --sasl-mechanism oauthbearer -b " + tokenBroker(t, "OAUTHBEARER", "auth=Bearer s3.cr3t\x01", "\x01logicalCluster=lkc-1\x01")
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if id, secret, _ := r.BasicAuth(); id != "etl" || secret != "open-sesame" || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "kafka" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client"}`)
			return
		}
		fmt.Fprint(w, `{"access_token":"s3.cr3t","token_type":"Bearer","expires_in":3600}`)
	}))
	defer endpoint.Close()
	token, grant := " --token-file "+file(t, "token", "s3.cr3t\n"), " --password-file password --token-scope kafka --token-url "+endpoint.URL
	const cluster = " --sasl-extensions logicalCluster=lkc-1"

	do(list+cluster+token).want(t, 0, "orders")
	do(list+cluster+grant+" --user etl").want(t, 0, "orders")
	millrace(t, "", append(strings.Fields(list+cluster), "--credentials-command", "echo s3.cr3t")...).want(t, 0, "orders")
	do(strings.Replace(list, "topic list", "profile create cloud", 1)+cluster+token).want(t, 0)
	do("topic list --profile cloud").want(t, 0, "orders")

	do(list+token).want(t, 1, "refuses", "check the token")
	do(list+grant+" --user other").want(t, 1, "401", "invalid_client")
	do(list+" --token-file absent").want(t, 1, "--token-file")
	do(list+" --token-file "+file(t, "json", `{"access_token":"x"}`)).want(t, 1, "one bearer token")
	do(list).want(t, 2, "exactly one of")
	do(list+token+" --sasl-extensions auth=x").want(t, 2, "--sasl-extensions")
	do("profile create x -b x --sasl-mechanism OAUTHBEARER --user a --token-url http://idp.invalid").want(t, 2, "https://")
	do("profile create x -b x"+token).want(t, 2, "need --sasl-mechanism OAUTHBEARER")
}

func TestAWSIAM(t *testing.T) {
	do := ownProfiles(t)
	list := "topic list --sasl-mechanism AWS_MSK_IAM -b " + tokenBroker(t, "AWS_MSK_IAM",
		`"x-amz-credential":"AKIDEXAMPLE/`, `/eu-west-1/kafka-cluster/aws4_request"`, `"x-amz-security-token":"session"`, `"x-amz-signature":"`)
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	do(list).want(t, 2, "AWS_ACCESS_KEY_ID")
	if runtime.GOOS != "windows" {
		withCommand := func(line string) outcome {
			return millrace(t, "", append(strings.Fields(list), "--credentials-command", line)...)
		}
		withCommand(`echo '{"Version":1,"AccessKeyId":"AKIDEXAMPLE","SecretAccessKey":"k","SessionToken":"session"}'`).want(t, 0, "orders")
		withCommand("echo not logged in >&2; exit 3").want(t, 1, "not logged in")
		withCommand("echo text").want(t, 1, "AccessKeyId")
	}
	// A worker in the image could not use a role, because the image has no shell for the command.
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId":"AKIDEXAMPLE","SecretAccessKey":"k","Token":"session","Expiration":"2999-01-01T00:00:00Z"}`)
	}))
	defer role.Close()
	for _, name := range []string{"WEB_IDENTITY_TOKEN_FILE", "CONTAINER_CREDENTIALS_RELATIVE_URI", "CONTAINER_AUTHORIZATION_TOKEN", "CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
		t.Setenv("AWS_"+name, "")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	do(list+" --aws-role").want(t, 0, "orders")
	do(list+" --aws-role --credentials-command x").want(t, 2, "--aws-role needs")
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "k")
	t.Setenv("AWS_SESSION_TOKEN", "session")
	do(list).want(t, 0, "orders")
}
