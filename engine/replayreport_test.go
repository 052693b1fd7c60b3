package engine

import (
	"strings"
	"testing"
)

// The preview gave one record's cause as that of all, and later quoted a record that had long been replayed.
func TestReplayQuotesOnlyWhatStillFails(t *testing.T) {
	inLetterSite(t, plainSource, oneBranch, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"v":"7x"}`, `{"v":"junk"}`)
		s.wantText(s.replay(ErrorFilter{}, 0, 0, 2, 0).Letters, "(for example)")
		s.deploy(fixedNumber, Options{})
		s.replay(ErrorFilter{}, 1, 0, 1, 0)
		e := s.preview(ErrorFilter{}).Earlier
		if e.Replayed != 1 || e.FailedAgain != 1 || len(e.Reasons) != 1 || !strings.Contains(e.Reasons[0].Reason, "junk") || strings.Contains(e.Reasons[0].Reason, "example") {
			t.Errorf("%+v", e)
		}
	})
}
