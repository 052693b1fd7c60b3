package migrate

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/dsl"
)

// The keys of these records are listed in committed/epoch_record.go.

func (p *Pipeline) splitKey(kind string, source *dsl.Node, split string) string {
	return kind + "/" + p.StableName(source) + "/" + base64.RawURLEncoding.EncodeToString([]byte(split))
}

// Positions returns the position of each of a source's splits that has one, by split. It leaves out the partitions of
// topics, whose positions are offsets.
func (p *Pipeline) Positions(source *dsl.Node) (map[string][]byte, error) {
	positions, prefix := map[string][]byte{}, p.splitKey("split", source, "")
	for key, value := range p.Records {
		id, own := strings.CutPrefix(key, prefix)
		if !own {
			continue
		}
		var r struct{ Position []byte }
		split, err := base64.RawURLEncoding.DecodeString(id)
		if err == nil {
			err = json.Unmarshal(value, &r)
		}
		if err != nil {
			return nil, fmt.Errorf("record %q of the splits topic: %w", key, err)
		}
		if r.Position != nil {
			positions[string(split)] = r.Position
		}
	}
	return positions, nil
}

// SetPosition replaces the position of a split that has a record. The split keeps its watermark.
func (p *Pipeline) SetPosition(source *dsl.Node, split string, position []byte) error {
	return p.setField(p.splitKey("split", source, split), "position", position)
}

// setField replaces one field in the JSON of a record.
func (p *Pipeline) setField(key, name string, value any) (err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(p.Records[key], &fields); err != nil {
		return fmt.Errorf("record %q of the splits topic: %w", key, err)
	}
	if fields[name], err = json.Marshal(value); err == nil {
		p.Records[key], err = json.Marshal(fields)
	}
	return err
}

// Marks returns the marks of a split, by key.
func (p *Pipeline) Marks(source *dsl.Node, split string) map[string][]byte {
	marks, prefix := map[string][]byte{}, p.splitKey("mark", source, split)+"/"
	for key, value := range p.Records {
		if name, own := strings.CutPrefix(key, prefix); own {
			marks[name] = value
		}
	}
	return marks
}

// SetMark replaces a mark of a split. A nil value deletes it.
func (p *Pipeline) SetMark(source *dsl.Node, split, key string, value []byte) {
	key = p.splitKey("mark", source, split) + "/" + key
	if p.Records[key] = value; value == nil {
		delete(p.Records, key)
	}
}
