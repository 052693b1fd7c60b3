package log

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/metrics"
)

// Requests, connections and memory budgets.
var (
	requestDuration = families.New(metrics.HistogramKind, "millrace_request_duration_seconds",
		"Time from reading a request to writing its response, including the waits of Fetch and JoinGroup.", "api")
	requestErrors = families.New(metrics.Counter, "millrace_request_errors_total",
		"Error codes in responses, by Kafka's names. One response can have many.", "api", "error")
	requestBytes = families.New(metrics.Counter, "millrace_request_bytes_total",
		"Bytes of requests that came over connections.", "api")
	responseBytes = families.New(metrics.Counter, "millrace_response_bytes_total",
		"Bytes of responses written to connections.", "api")
	throttledRequests = families.New(metrics.Counter, "millrace_throttled_requests_total",
		"Responses throttled by a quota.", "api")
	throttleSeconds = families.New(metrics.Counter, "millrace_throttle_seconds_total",
		"Sum of all throttle times.", "api")
	authenticationFailures = families.New(metrics.Counter, "millrace_authentication_failures_total",
		"SASL authentications that were refused; failed TLS handshakes are in millrace_connections_failed_total.")

	connectionsOpen = families.New(metrics.Gauge, "millrace_connections",
		"Open connections.", "listener")
	connectionsAccepted = families.New(metrics.Counter, "millrace_connections_accepted_total",
		"Connections that were served.", "listener")
	connectionsFailed = families.New(metrics.Counter, "millrace_connections_failed_total",
		"Connections closed by an error: a malformed or incomplete request, or a limit.", "listener")
	connectionsRefused = families.New(metrics.Counter, "millrace_connections_refused_total",
		"Connections rejected, by the limit that they exceeded: total, address, unauthenticated or rate.",
		"listener", "reason")
	connectionsUnauthenticated = families.New(metrics.Gauge, "millrace_connections_unauthenticated",
		"Connections that have not completed their TLS handshake or SASL login.", "listener")
	connectionsEvicted = families.New(metrics.Counter, "millrace_connections_gave_way_total",
		"Unauthenticated connections evicted for newer ones.", "listener")

	memoryUsed = families.New(metrics.Gauge, "millrace_request_memory_bytes",
		"Bytes reserved from a shared budget: request (frames), decode (decoded requests and responses), response (fetched records).", "budget")
	memoryLimit = families.New(metrics.Gauge, "millrace_request_memory_limit_bytes",
		"Capacity of the budget.", "budget")
	memoryWaiting = families.New(metrics.Gauge, "millrace_request_memory_waiting",
		"Requests waiting for the budget.", "budget")

	topicProducedBytes = families.New(metrics.Counter, "millrace_topic_produced_bytes_total",
		"Bytes of record batches that clients appended. Topics beyond 1000 are counted as one, named (other).", "topic")
	topicProducedRecords = families.New(metrics.Counter, "millrace_topic_produced_records_total",
		"Records that clients appended.", "topic")
	topicFetchedBytes = families.New(metrics.Counter, "millrace_topic_fetched_bytes_total",
		"Bytes of record batches that clients fetched.", "topic")
	topicFetchedRecords = families.New(metrics.Counter, "millrace_topic_fetched_records_total",
		"Records that clients fetched.", "topic")

	quotaEntities = families.New(metrics.Gauge, "millrace_quota_entities",
		"Users, client ids and addresses that have quotas.")
)

// otherTopics labels the topics not counted by name. It is not a valid topic name.
const otherTopics = "(other)"

func collectRequests(e metrics.Emitter, s broker.Stats) {
	var failures int64
	for _, k := range s.Keys {
		api := kmsg.NameForKey(k.Key)
		labels := metrics.Label("api", api)
		e.Durations(requestDuration, k.Took, labels)
		e.Value(requestBytes, float64(k.BytesIn), labels)
		e.Value(responseBytes, float64(k.BytesOut), labels)
		e.Value(throttledRequests, float64(k.Throttled), labels)
		e.Value(throttleSeconds, k.ThrottledFor.Seconds(), labels)
		for _, err := range k.Errors {
			e.Value(requestErrors, float64(err.Count), metrics.Label("api", api, "error", err.Name))
			if err.Name == "SASL_AUTHENTICATION_FAILED" {
				failures += err.Count
			}
		}
	}
	e.Value(authenticationFailures, float64(failures), nil)
	e.Value(quotaEntities, float64(s.QuotaEntities), nil)
	for _, l := range s.Listeners {
		labels := metrics.Label("listener", l.Name)
		e.Value(connectionsOpen, float64(l.Open), labels)
		e.Value(connectionsAccepted, float64(l.Accepted), labels)
		e.Value(connectionsFailed, float64(l.Failed), labels)
		e.Value(connectionsUnauthenticated, float64(l.Unauthenticated), labels)
		e.Value(connectionsEvicted, float64(l.Evicted), labels)
		for _, r := range []struct {
			reason string
			count  int64
		}{{"total", l.TooMany}, {"address", l.TooManyOfAddress}, {"unauthenticated", l.TooManyUnauthenticated}, {"rate", l.OverRate}} {
			e.Value(connectionsRefused, float64(r.count), metrics.Label("listener", l.Name, "reason", r.reason))
		}
	}
	for _, b := range s.Budgets {
		labels := metrics.Label("budget", b.Name)
		e.Value(memoryUsed, float64(b.Used), labels)
		e.Value(memoryLimit, float64(b.Capacity), labels)
		e.Value(memoryWaiting, float64(b.Waiting), labels)
	}
	for _, t := range s.Topics {
		labels := metrics.Label("topic", cmp.Or(t.Name, otherTopics))
		e.Value(topicProducedBytes, float64(t.BytesProduced), labels)
		e.Value(topicProducedRecords, float64(t.RecordsProduced), labels)
		e.Value(topicFetchedBytes, float64(t.BytesRead), labels)
		e.Value(topicFetchedRecords, float64(t.RecordsRead), labels)
	}
}
