package expr

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"
)

func init() { addBuiltins(networkFunctions) }

var networkFunctions = []builtin{
	{
		Function: Function{Name: "url_host", Category: "network", Doc: "The host of a URL in lower case, without user and port.", Nulls: "null if there is no `//` and host",
			Examples: []Example{{`url_host("https://ada@Example.org:8443/a?b=c")`, `"example.org"`}, {`url_host("/index.html")`, "nil"}}},
		overloads: []overload{{params: []param{p("url", kString)}, result: typ{kString, true}, fn: text1[string](urlHost)}},
	},
	{
		Function: Function{Name: "url_path", Category: "network", Doc: "The path of a URL or of a request's target, not decoded.",
			Examples: []Example{{`url_path("https://example.org/a/b.html?c=d")`, `"/a/b.html"`}, {`url_path("/a%20b#top")`, `"/a%20b"`}}},
		overloads: []overload{{params: []param{p("url", kString)}, result: typ{kind: kString}, fn: fn1[string, string](urlPath)}},
	},
	{
		Function: Function{Name: "url_param", Category: "network", Doc: "The first parameter of that name after the `?` of a URL, decoded.", Nulls: "null if there is none",
			Errors:   "a value that is not UTF-8",
			Examples: []Example{{`url_param("/find?q=caf%C3%A9+noir&page=2", "q")`, `"café noir"`}, {`url_param("/find?q=1", "page")`, "nil"}}},
		overloads: []overload{{params: []param{p("url", kString), p("name", kString)}, result: typ{kString, true}, fails: true, fn: text2[string, string](urlParam)}},
	},
	{
		Function: Function{Name: "url_decode", Category: "network", Doc: "Replaces `%41` with its byte and `+` with a space. A `%` without two hexadecimal digits stays.",
			Errors:   "a result that is not UTF-8",
			Examples: []Example{{`url_decode("caf%C3%A9+100%")`, `"café 100%"`}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kString}, fails: true, fn: text1[string](urlDecode)}},
	},
	{
		Function: Function{Name: "ip_in", Category: "network", Doc: "Whether an IPv4 or IPv6 address is in a network. `::ffff:10.0.0.1` counts as IPv4.",
			Errors:   "text that is no address or no network (a constant network is checked before the pipeline runs)",
			Examples: []Example{{`ip_in("10.1.2.3", "10.0.0.0/8")`, "true"}, {`any(["10.0.0.0/8", "fc00::/7"], ip_in("fd12::1", #))`, "true"}}},
		overloads: []overload{
			{params: []param{p("ip", kString), fixed("network", kString)}, result: typ{kind: kBool}, fails: true, bind: bindNetwork},
			{params: []param{p("ip", kString), p("network", kString)}, result: typ{kind: kBool}, fails: true, fn: fn2[string, string, uint8](ipIn)},
		},
	},
}

// splitURL cuts any text into the parts of a URL, as appendix B of RFC 3986 does.
func splitURL(s string) (authority, path, query string) {
	s, _, _ = strings.Cut(s, "#")
	s, query, _ = strings.Cut(s, "?")
	if i := strings.IndexAny(s, ":/"); i > 0 && s[i] == ':' {
		s = s[i+1:]
	}
	if rest, ok := strings.CutPrefix(s, "//"); ok {
		authority, _, _ = strings.Cut(rest, "/")
		s = rest[len(authority):]
	}
	return authority, s, query
}

func urlHost(dst []byte, url string) ([]byte, error) {
	host, _, _ := splitURL(url)
	host = host[strings.LastIndexByte(host, '@')+1:]
	if inner, ok := strings.CutPrefix(host, "["); ok {
		host, _, _ = strings.Cut(inner, "]")
	} else {
		host, _, _ = strings.Cut(host, ":")
	}
	if host == "" {
		return nil, errNull
	}
	return lower(dst, host)
}

func urlPath(url string) (string, error) {
	_, path, _ := splitURL(url)
	return path, nil
}

func urlParam(dst []byte, url, name string) ([]byte, error) {
	_, _, query := splitURL(url)
	for pair := range strings.SplitSeq(query, "&") {
		key, text, _ := strings.Cut(pair, "=")
		decoded := unescape(dst, key)
		if dst = decoded[:len(dst)]; pair != "" && string(decoded[len(dst):]) == name {
			return urlDecode(dst, text)
		}
	}
	return nil, errNull
}

var errURLNotUTF8 = errors.New("the decoded part of the URL is not UTF-8")

func urlDecode(dst []byte, s string) ([]byte, error) {
	out := unescape(dst, s)
	if !utf8.Valid(out[len(dst):]) {
		return nil, errURLNotUTF8
	}
	return out, nil
}

func unescape(dst []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '+' {
			c = ' '
		} else if c == '%' && i+2 < len(s) && hexDigit(s[i+1])|hexDigit(s[i+2]) < 16 {
			c, i = hexDigit(s[i+1])<<4|hexDigit(s[i+2]), i+2
		}
		dst = append(dst, c)
	}
	return dst
}

// hexDigit returns the value of a hexadecimal digit, or 16.
func hexDigit(c byte) byte {
	switch {
	case c-'0' <= 9:
		return c - '0'
	case (c|0x20)-'a' < 6:
		return (c | 0x20) - 'a' + 10
	}
	return 16
}

func parseNetwork(s string) (netip.Prefix, error) {
	network, err := netip.ParsePrefix(s)
	if err != nil {
		return network, fmt.Errorf("ip_in: %q is not a network such as 10.0.0.0/8", clip(s, 60))
	}
	if network.Addr().Is4In6() && network.Bits() >= 96 {
		network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
	}
	return network, nil
}

func inNetwork(ip string, network netip.Prefix) (uint8, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return 0, fmt.Errorf("ip_in: %q is not an IP address", clip(ip, 60))
	}
	return uint8(b2i(network.Contains(addr.WithZone("").Unmap()))), nil
}

func bindNetwork(consts []value) (kernel, *argError) {
	network, err := parseNetwork(consts[1].s)
	if err != nil {
		return nil, &argError{1, err.Error(), "a single address ends in /32, or in /128 for IPv6"}
	}
	return fn1[string, uint8](func(ip string) (uint8, error) { return inNetwork(ip, network) }), nil
}

func ipIn(ip, text string) (uint8, error) {
	network, err := parseNetwork(text)
	if err != nil {
		return 0, err
	}
	return inNetwork(ip, network)
}
