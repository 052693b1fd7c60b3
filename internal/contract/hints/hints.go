// Package hints has the remedies that the messages of operators, pipelines and SQL share.
package hints

const (
	// Arrival ends the hint of each message that asks for an event time.
	Arrival = "for the time of arrival, give the source event_time: {arrival: true, field: arrived}"
	// EventTime is the whole hint for rows without event time.
	EventTime = "name a timestamp column in the source's event_time; or, " + Arrival
)
