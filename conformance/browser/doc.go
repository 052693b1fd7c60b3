// Package browser tests the console as people use it: Chromium opens the pages that the millrace program serves.
// The tests are the *.test.js files; the Go tests install their tools and run them. The files *.anylog.test.js also
// run on Apache Kafka.
//
//	go test ./browser -browser.files='login*'     # only these files
//	go test ./browser -browser.screenshots=DIR    # also save every page: narrow and wide, light and dark
//
// `npm install && npm run format` in this directory formats the console's code.
package browser
