package clusterapi

import (
	"fmt"
	"time"
)

// overdueIntervals is the age at which a backup is a problem. It allows for a fail-over.
const overdueIntervals = 3

// Backup describes the backups of a cluster that takes them, or still has one.
type Backup struct {
	// Time is the instant that the newest shows; zero if there is none.
	Time time.Time `json:"time,omitzero"`
	// AgeMs is its age. Before the first backup it is how long the controller has tried.
	AgeMs int64 `json:"age_ms"`
	// IntervalMs is 0 if backups are off.
	IntervalMs int64 `json:"interval_ms"`
	// Failure is that of the last attempt. Faults are what is wrong with the backups that exist.
	Failure *BackupFault  `json:"failure,omitempty"`
	Faults  []BackupFault `json:"faults,omitempty"`
}

// BackupFault is an error of backups. Topic is the one that Text names, if any.
type BackupFault struct {
	Topic string `json:"topic,omitempty"`
	Text  string `json:"text"`
}

// Restrict hides the faults' topics that are not visible.
func (b *Backup) Restrict(visible func(topic string) bool) {
	hide := func(f *BackupFault) {
		if f != nil && f.Topic != "" && !visible(f.Topic) {
			*f = BackupFault{Text: "a topic that you may not describe has a fault in the backups: see the controller's log messages"}
		}
	}
	hide(b.Failure)
	for i := range b.Faults {
		hide(&b.Faults[i])
	}
}

func (s *Status) diagnoseBackup() (all []Problem) {
	b := s.Backup
	if b == nil {
		return nil
	}
	if b.IntervalMs > 0 && b.AgeMs/overdueIntervals > b.IntervalMs {
		what := "there is no backup yet"
		if !b.Time.IsZero() {
			what = fmt.Sprintf("the newest backup is from %s UTC", b.Time.UTC().Format(time.DateTime))
		}
		cause := "the next is still being uploaded; if this lasts, the store is too slow for backup.interval.ms"
		if s.Controller < 0 {
			cause = "there is no controller"
		} else if b.Failure != nil {
			cause = b.Failure.Text
		}
		all = append(all, Problem{Kind: BackupOverdue, Text: what + ": " + cause})
	}
	for _, f := range b.Faults {
		all = append(all, Problem{Kind: BackupFaulty, Text: f.Text})
	}
	return all
}
