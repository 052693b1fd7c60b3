package broker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
)

// expected are routine errors, such as a moved leader or a rebalance. They log at debug.
var expected = codes(
	kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.ReplicaNotAvailable,
	kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.NotController,
	kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.RebalanceInProgress, kerr.MemberIDRequired, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch,
	kerr.ConcurrentTransactions, kerr.DuplicateSequenceNumber, kerr.UnstableOffsetCommit,
	kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable,
	kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.GroupIDNotFound, kerr.TransactionalIDNotFound, kerr.ResourceNotFound,
	kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch,
)

// alarming are the errors that an operator should see: denied access, corrupt or oversized
// records, and disk or internal failures.
var alarming = codes(
	kerr.UnknownServerError, kerr.CorruptMessage, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
	kerr.KafkaStorageError, kerr.LogDirNotFound,
	kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat,
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
	kerr.DelegationTokenAuthorizationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState,
	kerr.SecurityDisabled, kerr.PolicyViolation, kerr.BrokerIDNotRegistered, kerr.StaleBrokerEpoch, kerr.ShareSessionLimitReached,
)

func codes(errs ...*kerr.Error) map[int16]bool {
	m := map[int16]bool{}
	for _, err := range errs {
		m[err.Code] = true
	}
	return m
}

// levelOf returns the log level of an error code.
func levelOf(key, code int16) slog.Level {
	switch {
	case code == kerr.SaslAuthenticationFailed.Code:
		return slog.LevelDebug // the server has logged it with the user's name
	case expected[code] || key == wire.KeyApiVersions && code == kerr.UnsupportedVersion.Code:
		return slog.LevelDebug
	case alarming[code]:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// errorName returns Kafka's name for a code.
func errorName(code int16) string {
	if err := kerr.TypedErrorForCode(code); err != nil {
		return err.Message
	}
	return "NONE"
}

// errorLog limits the logging of failed requests to one line per client, key and code in
// errorLogInterval, under an overall rate limit. The zero value is ready for concurrent
// use.
type errorLog struct {
	all server.LogLimiter

	mu   sync.Mutex
	seen map[errorLogKey]*errorLogEntry // guarded by mu
}

// errorLogInterval is how long repeats of a line are suppressed.
const errorLogInterval = 10 * time.Second

// maxErrorLogKeys bounds errorLog.seen.
const maxErrorLogKeys = 1024

type errorLogKey struct {
	host, clientID, principal string
	key, code                 int16
}

type errorLogEntry struct {
	logged     time.Time
	suppressed int
}

// allow reports whether to log a line, and how many were suppressed since the last.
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

// prune drops expired entries if the map is full. The caller holds mu.
func (r *errorLog) prune(now time.Time) {
	if r.seen == nil {
		r.seen = map[errorLogKey]*errorLogEntry{}
	}
	if len(r.seen) < maxErrorLogKeys {
		return
	}
	maps.DeleteFunc(r.seen, func(_ errorLogKey, s *errorLogEntry) bool { return now.Sub(s.logged) >= errorLogInterval })
}

// logError logs an error code of a response, with its subject and the caller.
func (c *call) logError(resp kmsg.Response, f wire.ResponseError) {
	level := levelOf(resp.Key(), f.Code)
	if create, ok := c.Body.(*kmsg.CreateTopicsRequest); ok && !create.ValidateOnly && f.Code != kerr.TopicAlreadyExists.Code && !kerr.IsRetriable(kerr.ErrorForCode(f.Code)) {
		level = slog.LevelWarn // mirroring tools continue without the topic
	}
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

// errorCode maps any error to a response's code and message; nil maps to 0 and nil. A
// meta.Error unwraps to its code. Timeouts, as when the quorum has no leader, are
// retriable.
func errorCode(err error) (code int16, message *string) {
	if err == nil {
		return 0, nil
	}
	text := err.Error()
	switch known, ok := errors.AsType[*kerr.Error](err); {
	case ok:
		return known.Code, &text
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		text = "the change was not confirmed in time; it may still happen"
		return kerr.RequestTimedOut.Code, &text
	}
	return kerr.UnknownServerError.Code, &text
}
