package objectstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// The store has a policy that demands the headers, and like Amazon refuses them in a GET.
func TestEveryPutAndNoGetAsksForEncryption(t *testing.T) {
	for e, want := range map[Encryption]string{{StoreKey, ""}: "AES256", {KMS, ""}: "aws:kms", {"", "/k"}: "aws:kms/k", {DualKMS, "/k"}: "aws:kms:dsse/k"} {
		a := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch got := r.Header.Get("X-Amz-Server-Side-Encryption") + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"); {
			case r.Method == http.MethodPut && (got != want || !strings.Contains(r.Header.Get("Authorization"), "x-amz-server-side-encryption")):
				refuse(w, 403, "AccessDenied")
			case r.Method != http.MethodPut && got != "":
				refuse(w, 400, "InvalidArgument")
			case r.Method == http.MethodGet:
				http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader("hello"))
			}
		})
		a.Encryption = e
		ctx, f := t.Context(), NewFolder("lake", "", a)
		if err := errors.Join(put(ctx, f, "a", "hello", "hello"), f.bucket.Create(ctx, "b", func(io.Writer) error { return nil }), f.ReadAt(ctx, "a", make([]byte, 2), 1)); err != nil {
			t.Errorf("%v: %v", e, err)
		}
	}
}

// The advice for each of these was to allow s3:PutObject, or to check the endpoint.
func TestRemediesForEncryptionAndAddressing(t *testing.T) {
	for _, c := range []struct {
		status              int
		code, message, want string
	}{
		{403, "AccessDenied", "Access Denied", "set encryption and kms_key"},
		{403, "AccessDenied", "not authorized to perform: kms:GenerateDataKey", "kms:GenerateDataKey and kms:Decrypt"},
		{400, "KMS.NotFoundException", "Invalid keyId", "in the bucket's region"},
		{403, "PathStyleDomainForbidden", "", "set addressing: virtual"},
	} {
		a := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", c.code, c.message)
		})
		a.Wording = Wording{Addressing: "addressing: ", Encryption: "encryption: ", KMSKey: "kms_key: "}
		if err := put(t.Context(), NewFolder("lake", "", a), "a", "hello", "hello"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.code, err)
		}
	}
}
