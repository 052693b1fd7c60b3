// Package differential sends the same random sequence of requests to a Millrace node and
// to a peer, through the same client at the same versions, and compares the answers. The
// peers are Apache Kafka itself and kfake, franz-go's broker for tests, which needs no Java.
//
// It has nothing but a test. Where a node is known to answer otherwise is in
// deviations-PEER.txt, with the reason: a difference that a line describes is passed
// over, any other ends the test. A sequence is drawn from a seed, which is printed and
// taken back:
//
//	go test ./differential -run Kafka -seed=42 -differential.for=10m
package differential
