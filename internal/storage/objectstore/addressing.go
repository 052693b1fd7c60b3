package objectstore

import (
	"cmp"
	"net"
	"net/url"
	"os"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors"
)

// addressingVariable also serves the commands that take only a URL.
const addressingVariable = "MILLRACE_S3_ADDRESSING"

// AddressingStyles lists where a request can name its bucket, in the words of Amazon's tools: virtual is in the
// host name, and auto is that at Amazon, Google and Alibaba.
var AddressingStyles = []string{"auto", "path", "virtual"}

func (a Access) lookup(endpoint *url.URL) (minio.BucketLookupType, error) {
	switch cmp.Or(a.Addressing, os.Getenv(addressingVariable), "auto") {
	case "auto":
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "virtual":
		if net.ParseIP(endpoint.Hostname()) != nil {
			return 0, &connectors.SetupError{Problem: "virtual addressing puts the bucket in front of a host name, but the endpoint has an IP address",
				Fix: "use the store's name, or set " + a.Wording.Addressing + "path"}
		}
		return minio.BucketLookupDNS, nil
	}
	return 0, &connectors.SetupError{Problem: addressingVariable + " has an unknown value", Fix: "set it to auto, path or virtual"}
}
