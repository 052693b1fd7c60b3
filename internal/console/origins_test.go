package console

import (
	"strings"
	"testing"
)

func TestAllowedOrigins(t *testing.T) {
	const page, token = "Origin: https://app.example", "Authorization: Bearer t"
	c := newConsole(Options{AllowedOrigins: []string{"https://app.example"}}, Log{Token: "t"})
	cookie := "Cookie: " + want(t, c, `POST /v1/session {"token":"t"}`, 200, `"queries":false`).Header().Get("Set-Cookie")
	for _, route := range c.resources() {
		_, path, _ := strings.Cut(route.Pattern, " ")
		if !route.Readers {
			want(t, c, route.Pattern, 403, "another origin", page, token)
			want(t, c, "OPTIONS "+path, 403, "another origin", page)
			continue
		}
		h := want(t, c, route.Pattern, 401, "token", page, cookie).Header()
		if h.Get("Access-Control-Allow-Origin") != "https://app.example" || h.Get("Access-Control-Allow-Credentials") != "" {
			t.Errorf("%s: %v", path, h)
		}
		if h := want(t, c, "OPTIONS "+path, 204, "", page).Header(); h.Get("Access-Control-Allow-Headers") != "Authorization, Cache-Control" {
			t.Errorf("%s: %v", path, h)
		}
	}
	for _, other := range []string{"http://app.example", "https://app.example:8443", "https://app.example.test", "null"} {
		if h := want(t, c, "GET /v1/query", 403, "--admin-allow-origin", "Origin: "+other, token).Header(); h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: %v", other, h)
		}
	}
	want(t, c, "GET /v1/query", 501, "embedded", page, token)
	want(t, c, "GET /v1/query", 501, "embedded", cookie)
	want(t, c, "GET /v1/pipelines/p/tables/t/a/b", 503, "starting", page, token)
	want(t, c, "GET /v1/query?token=t&access_token=t", 401, "token")
	want(t, c, "GET /v1/session", 403, "another origin", page)
	want(t, c, "GET http://other.example/v1/query", 403, "use localhost", page, token)
}
