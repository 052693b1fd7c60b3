package access

import (
	"crypto/rand"
	"crypto/subtle"
	"slices"
	"sync"
	"time"
)

const (
	// loginLifetime covers a working day.
	loginLifetime = 12 * time.Hour
	// At either limit the oldest login ends. The first keeps one user from logging out the others.
	maxLoginsPerUser = 32
	maxLogins        = 1024
)

// logins holds the logins of browsers. They live in memory, so a restart ends them all.
type logins struct {
	mu  sync.Mutex
	all []login // oldest first
}

type login struct {
	id      []byte
	caller  Caller
	expires time.Time
}

// add returns the secret id of a new login.
func (l *logins) add(c Caller) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var own []int
	for i, other := range l.all {
		if other.caller.Principal == c.Principal {
			own = append(own, i)
		}
	}
	if len(own) >= maxLoginsPerUser {
		l.all = slices.Delete(l.all, own[0], own[0]+1)
	} else if len(l.all) >= maxLogins {
		l.all = slices.Delete(l.all, 0, 1)
	}
	id := rand.Text()
	l.all = append(l.all, login{[]byte(id), c, time.Now().Add(loginLifetime)})
	return id
}

// find returns the caller of a login that still holds. Its Valid also notices logout and expiry.
func (l *logins) find(id string) (Caller, bool) {
	var found login
	l.mu.Lock()
	if i := slices.IndexFunc(l.all, hasID(id)); i >= 0 {
		found = l.all[i]
	}
	l.mu.Unlock()
	if !time.Now().Before(found.expires) || !found.caller.Valid() {
		return Caller{}, false
	}
	found.caller.Valid = func() bool {
		_, ok := l.find(id)
		return ok
	}
	return found.caller, true
}

func (l *logins) remove(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.DeleteFunc(l.all, hasID(id))
}

func hasID(id string) func(login) bool {
	want := []byte(id)
	return func(l login) bool { return subtle.ConstantTimeCompare(l.id, want) == 1 }
}
