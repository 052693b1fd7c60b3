package quota

import (
	"math"
	"sync"
	"time"
)

// MaxThrottle caps throttle time and debt at the request timeout of most clients. A client
// gains nothing by ignoring a throttle, because its debt remains.
const MaxThrottle = 30 * time.Second

// maxRequestThrottle caps throttling by request_percentage at the one-second measurement
// window, as in Kafka.
const maxRequestThrottle = time.Second

// burst is how many seconds of quota an idle client can use at once: the ten full
// one-second windows that Kafka averages over.
const burst = 10

// maxBuckets limits the clients that a Limiter tracks. Further clients share one bucket
// per key, so inventing client IDs gains nothing.
const maxBuckets = 10_000

// Limiter tracks client usage. The zero value is ready and safe for concurrent use.
//
// Kafka averages eleven one-second samples and throttles a client for X = (O-T)/T*W, given
// observed rate O, limit T and window W. That equals used/T - W: the usage beyond W
// seconds of quota, divided by the rate. A token bucket of W seconds gives the same delay
// with two numbers instead of eleven samples, and without a jump when a sample expires.
// KIP-599 chose it for controller mutations; we use it for all keys.
//
//  1. A bucket holds at most burst seconds of its rate and owes at most MaxThrottle.
//  2. A full bucket is equivalent to none, so it can be evicted.
//  3. Usage over the limit is charged too; the throttle time repays it.
type Limiter struct {
	mu      sync.Mutex
	buckets map[bucketKey]*bucket // guarded by mu
	swept   time.Time             // guarded by mu
}

type bucketKey struct {
	key    Key
	client Client
}

// bucket is a client's token balance at a point in time.
type bucket struct {
	tokens float64
	rate   float64
	at     time.Time
}

// refill advances the bucket to now and applies the client's current rate.
func (b *bucket) refill(now time.Time, rate float64) {
	if passed := now.Sub(b.at).Seconds(); passed > 0 {
		b.tokens += passed * b.rate
		b.at = now
	}
	b.rate = rate
	b.tokens = max(min(b.tokens, burst*rate), -MaxThrottle.Seconds()*rate)
}

// wait returns the time until the bucket is out of debt.
func (b *bucket) wait(key Key) time.Duration {
	if b.tokens >= 0 && b.rate > 0 {
		return 0
	}
	longest := MaxThrottle
	if key == RequestPercentage || key == ConnectionCreationRate {
		longest = maxRequestThrottle
	}
	seconds := -b.tokens / b.rate
	if math.IsNaN(seconds) || seconds >= longest.Seconds() { // a rate of 0 allows nothing
		return longest
	}
	return time.Duration(math.Ceil(seconds*1000)) * time.Millisecond
}

// Charge records usage and returns the client's throttle time in whole milliseconds, or 0
// if the client is within its quota or has none.
func (l *Limiter) Charge(t *Table, key Key, c Client, amount float64) time.Duration {
	rate, shared, ok := t.Find(key, c)
	if !ok {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.bucket(bucketKey{key, shared}, rate)
	b.tokens = max(b.tokens-amount, -MaxThrottle.Seconds()*rate)
	return b.wait(key)
}

// Admit is Charge for operations that can be rejected. If the client is in debt, it
// charges nothing and returns the time until a retry.
func (l *Limiter) Admit(t *Table, key Key, c Client, amount float64) (wait time.Duration) {
	rate, shared, ok := t.Find(key, c)
	if !ok {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.bucket(bucketKey{key, shared}, rate)
	if wait = b.wait(key); wait == 0 {
		b.tokens -= amount
	}
	return wait
}

// Refund reverses the charge for an operation that did not happen.
func (l *Limiter) Refund(t *Table, key Key, c Client, amount float64) {
	if rate, shared, ok := t.Find(key, c); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		b := l.bucket(bucketKey{key, shared}, rate)
		b.tokens = min(b.tokens+amount, burst*rate)
	}
}

// Burst returns the client's burst size, or false if it has no quota.
func (t *Table) Burst(key Key, c Client) (float64, bool) {
	rate, _, ok := t.Find(key, c)
	return rate * burst, ok
}

// bucket returns a client's refilled bucket. The caller holds mu.
func (l *Limiter) bucket(k bucketKey, rate float64) *bucket {
	now := time.Now()
	b := l.buckets[k]
	if b == nil {
		if l.buckets == nil {
			l.buckets = map[bucketKey]*bucket{}
		}
		if len(l.buckets) >= maxBuckets && !l.sweep(now) {
			k.client = Client{}
			b = l.buckets[k]
		}
	}
	if b == nil {
		b = &bucket{tokens: burst * rate, at: now}
		l.buckets[k] = b
	}
	b.refill(now, rate)
	return b
}

// sweep evicts full buckets, at most once a second, and reports whether another fits. The
// caller holds mu.
func (l *Limiter) sweep(now time.Time) bool {
	if now.Sub(l.swept) >= time.Second {
		l.swept = now
		for k, b := range l.buckets {
			b.refill(now, b.rate)
			if b.tokens >= burst*b.rate {
				delete(l.buckets, k)
			}
		}
	}
	return len(l.buckets) < maxBuckets
}
