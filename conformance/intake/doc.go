// Package intake tests the sources that have an intake: mqtt against Mosquitto, http_server against curl,
// and sse and http_poll against a server in the test. It has no code of its own.
package intake
