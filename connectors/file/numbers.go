package file

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
)

// Operators break ties between rows by the numbers of their splits, and state stores those. So a split keeps its
// number, and no other split gets it, whichever files come and go. The number precedes the split's position:
//
//	version  number
//	1 byte   4
//
// The number that precedes the summary is above those of all forgotten splits.
const (
	numberVersion    = 7
	overtakenVersion = 9 // the same, for a split that is overtaken
	numberBytes      = 1 + 4
)

// noNumber stands for the number of a position that has none. Up to v0.3.0 no position had one.
const noNumber = -1

func prependNumber(number int32, pos []byte) []byte {
	b := append(make([]byte, 0, numberBytes+len(pos)), numberVersion)
	return append(binary.BigEndian.AppendUint32(b, uint32(number)), pos...)
}

func cutNumber(b []byte) (number int32, pos []byte) {
	if len(b) <= numberBytes || b[0] != numberVersion && !wasOvertaken(b) {
		return noNumber, b
	}
	return int32(binary.BigEndian.Uint32(b[1:])), b[numberBytes:]
}

func wasOvertaken(pos []byte) bool { return len(pos) > numberBytes && pos[0] == overtakenVersion }

// committedNumbers returns the numbers of the splits that have a position, by ID.
func committedNumbers(committed map[string][]byte) map[string]int32 {
	numbers := make(map[string]int32, len(committed))
	for id, b := range committed {
		if _, isSummary := parseSummary(b); len(b) > 0 && !isSummary {
			numbers[id], _ = cutNumber(b)
		}
	}
	return numbers
}

// numberSplits returns the splits of the listed paths.
//
// A new split gets the least free number above those of the forgotten splits, and of all splits whose names precede
// its own. That is usually the highest number so far. But a run can end after it has committed only the later files of
// a listing, and the earlier ones then get the numbers that were left for them. Rotated files precede their log.
func (s *source) numberSplits(paths []string) []connectors.Split {
	numbers, taken := maps.Collect(maps.All(s.resumedNumbers)), map[int32]bool{}
	ids := slices.Collect(maps.Keys(numbers))
	for _, number := range numbers {
		taken[number] = true
	}
	splits := make([]connectors.Split, len(paths))
	for i, path := range paths {
		splits[i].ID = s.names.idOf(path)
		if _, known := numbers[splits[i].ID]; !known {
			ids = append(ids, splits[i].ID)
		}
	}
	lake.SortByName(ids, s.names.pathOf)
	var least int32
	give := func(id string) {
		for taken[least] {
			least++
		}
		numbers[id], taken[least] = least, true
	}
	// The rows of a position without a number had their file's place in some listing. Its place among all files that
	// were ever read is no lower.
	least = s.summary.nextNumber
	for _, id := range ids {
		if numbers[id] == noNumber {
			give(id)
		}
	}
	if len(ids) > len(numbers) { // some are new
		s.putRotatedFirst(ids)
	}
	for _, id := range ids {
		if number, known := numbers[id]; known {
			least = max(least, number)
		} else {
			give(id)
		}
	}
	for i := range splits {
		splits[i].Partition = numbers[splits[i].ID]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers = numbers
	return splits
}

// numberOf returns the number of a split, even if it is no longer listed.
func (s *source) numberOf(split connectors.Split) int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if number, known := s.numbers[split.ID]; known {
		return number
	}
	return split.Partition
}
