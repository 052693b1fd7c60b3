package millrace_test

import (
	"fmt"
	"net/netip"

	"github.com/millrace/millrace"
)

func ExampleFunc() {
	millrace.Func("is_private", func(ip string) (bool, error) {
		addr, err := netip.ParseAddr(ip)
		return addr.IsPrivate(), err
	})

	type Request struct{ IP string }
	fmt.Println(millrace.Try[Request](`
pipeline: outside
sources:
  requests: {app: {}, schema: {ip: string}}
operators:
  outside: {from: requests, filter: not is_private(ip)}
sinks:
  out: {from: outside, app: {}}
`, Request{"10.0.0.1"}, Request{"192.0.2.1"}))
	// Output: [{192.0.2.1}] <nil>
}
