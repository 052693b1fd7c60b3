package events

import "time"

var agents = []string{
	"Mozilla/5.0 (X11; Linux x86_64; rv:136.0) Gecko/20100101 Firefox/136.0",
	"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/134.0.0.0 Safari/537.36",
	"Mozilla/5.0 (iPhone; CPU iPhone OS 18_3 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
	"curl/8.12.1",
	"Mozilla/5.0 (compatible; ExampleBot/2.1; +https://www.example.com/about)",
}

// Request is a line of a web server's access log in the combined format, followed by the seconds
// that the request took.
func Request(b []byte, i int) []byte {
	d := diceOf(i)
	b = number(b, "192.0.2.", d.roll(256))
	b = time.UnixMilli(TimeMs(i)).UTC().AppendFormat(append(b, " - - ["...), "02/Jan/2006:15:04:05 -0700")
	b = number(text(b, `] "GET `, d.pick("/products/", "/search?page=", "/cart/items/")), "", uint64(i))
	b = text(b, ` HTTP/1.1" `, d.pick("200", "200", "200", "200", "200", "304", "404", "502"))
	b = number(b, " ", d.roll(40_000))
	b = text(b, ` "-" "`, d.pick(agents...))
	return append(money(b, `" `, d.roll(120)), byte('0'+d.roll(10)))
}
