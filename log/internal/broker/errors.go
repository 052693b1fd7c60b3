package broker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
)

// expected are the errors by which clients find their way: who leads, whether to
// rejoin, where the log ends. They are told to whoever looks for them.
var expected = codes(
	kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.ReplicaNotAvailable,
	kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.NotController,
	kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.RebalanceInProgress, kerr.MemberIDRequired, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch,
	kerr.ConcurrentTransactions, kerr.DuplicateSequenceNumber, kerr.UnstableOffsetCommit,
	kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable,
	kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.GroupIDNotFound, kerr.TransactionalIDNotFound, kerr.ResourceNotFound,
	kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress,
)

// alarming are the errors that whoever runs the node should know of: somebody without
// the right to, records that are damaged or too large, a disk or a program that fails.
var alarming = codes(
	kerr.UnknownServerError, kerr.CorruptMessage, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
	kerr.KafkaStorageError, kerr.LogDirNotFound,
	kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat,
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
	kerr.DelegationTokenAuthorizationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState,
	kerr.SecurityDisabled, kerr.PolicyViolation, kerr.BrokerIDNotRegistered, kerr.StaleBrokerEpoch,
)

func codes(errs ...*kerr.Error) map[int16]bool {
	m := map[int16]bool{}
	for _, err := range errs {
		m[err.Code] = true
	}
	return m
}

// levelOf is how loud a refusal is.
func levelOf(key, code int16) slog.Level {
	switch {
	case code == kerr.SaslAuthenticationFailed.Code:
		return slog.LevelDebug // the login has said it, with the name of the user
	case expected[code] || key == wire.KeyApiVersions && code == kerr.UnsupportedVersion.Code:
		return slog.LevelDebug
	case alarming[code]:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// errorName is Kafka's name of a code.
func errorName(code int16) string {
	if err := kerr.TypedErrorForCode(code); err != nil {
		return err.Message
	}
	return "NONE"
}

// errorLog thins out what is said of refused requests: one line per client, key and
// error in refusalPause, and of all together what quiet allows. The zero value is
// ready; it may be used concurrently.
type errorLog struct {
	all server.LogLimiter

	mu   sync.Mutex
	seen map[errorLogKey]*errorLogEntry // guarded by mu
}

// errorLogInterval is how long the same refusal of the same client is not repeated.
const errorLogInterval = 10 * time.Second

// maxErrorLogKeys bounds what is remembered.
const maxErrorLogKeys = 1024

type errorLogKey struct {
	host, clientID, principal string
	key, code                 int16
}

type errorLogEntry struct {
	logged     time.Time
	suppressed int
}

// allow tells whether a line may be written, and how many like it were not since the
// last.
func (r *errorLog) allow(k errorLogKey, now time.Time) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.seen[k]
	if s != nil && now.Sub(s.logged) < errorLogInterval {
		s.suppressed++
		return 0, false
	}
	if s == nil {
		r.prune(now)
		s = &errorLogEntry{}
		if len(r.seen) < maxErrorLogKeys {
			r.seen[k] = s
		}
	}
	others, ok := r.all.Allow(now)
	if !ok {
		s.suppressed++
		return 0, false
	}
	suppressed = s.suppressed + others
	s.logged, s.suppressed = now, 0
	return suppressed, true
}

// prune makes room; with mu held.
func (r *errorLog) prune(now time.Time) {
	if r.seen == nil {
		r.seen = map[errorLogKey]*errorLogEntry{}
	}
	if len(r.seen) < maxErrorLogKeys {
		return
	}
	for k, s := range r.seen {
		if now.Sub(s.logged) >= errorLogInterval {
			delete(r.seen, k)
		}
	}
}

// logError writes down that a request got an error: what, and from whom.
func (c *call) logError(resp kmsg.Response, f wire.ResponseError) {
	level := levelOf(resp.Key(), f.Code)
	if !c.opts.Logger.Enabled(context.Background(), level) {
		return
	}
	caller := c.Caller
	clientID := wire.Shorten(caller.ClientID)
	suppressed, ok := c.errorLog.allow(errorLogKey{caller.Host, clientID, wire.Shorten(caller.Principal), resp.Key(), f.Code}, time.Now())
	if !ok {
		return
	}
	args := []any{"api", kmsg.NameForKey(resp.Key()), "version", resp.GetVersion(), "error", errorName(f.Code)}
	add := func(key, value string) {
		if value != "" {
			args = append(args, key, value)
		}
	}
	about := f.About
	if about == "" {
		about = wire.SubjectOf(c.Body)
	}
	add("about", about)
	add("reason", f.Reason)
	add("principal", caller.Principal)
	add("client_id", clientID)
	add("client", caller.Host)
	add("listener", caller.Listener)
	if f.Count > 1 {
		args = append(args, "times", f.Count)
	}
	if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	c.opts.Logger.Log(context.Background(), level, "request refused", args...)
}

// errorCode is the error code and message of a change that the metadata quorum did
// not make; 0 and nil if it made it. Errors that are nobody's decision (the time is
// up, the quorum has no leader) get the code after which clients try again.
func errorCode(err error) (code int16, message *string) {
	if err == nil {
		return 0, nil
	}
	text := err.Error()
	var known *kerr.Error
	switch {
	case errors.As(err, &known):
		return known.Code, &text
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		text = "the change was not confirmed in time; it may still happen"
		return kerr.RequestTimedOut.Code, &text
	}
	return kerr.UnknownServerError.Code, &text
}
