package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"io"
	"net/http"
	"path"
	"time"
)

//go:embed web openapi.json
var files embed.FS

// contentTypes replaces package mime, whose answers depend on the machine. Browsers refuse a
// module or a style sheet of the wrong type.
var contentTypes = map[string]string{
	".css":  "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
}

const notFoundPage = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="/icon.svg">
<title>Page not found · Millrace</title>
<h1>Page not found</h1>
<p>Millrace has no page at this address. <a href="/">Open the console</a>.
`

// servePage serves the directory web. The pages' own routes are in the URL's fragment.
func servePage(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		refuseMethod(w, r, http.MethodGet)
		return
	}
	if r.URL.Path == "/lib/probe.js" { // it alone may connect to other consoles; a web worker has the policy of its own file
		w.Header().Set("Content-Security-Policy", w.Header().Get("Content-Security-Policy")+"; connect-src http: https:")
	}
	serveFile(w, r, "web/"+cmp.Or(r.URL.Path[1:], "index.html"))
}

// serveFile makes browsers revalidate on every use, so an upgrade never mixes old and new modules.
func serveFile(w http.ResponseWriter, r *http.Request, name string) {
	content, err := files.ReadFile(name)
	contentType, known := contentTypes[path.Ext(name)]
	if err != nil || !known {
		w.Header().Set("Content-Type", contentTypes[".html"])
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, notFoundPage)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}
