package yamltext

import (
	"reflect"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestTextReadsBackUnchanged(t *testing.T) {
	for _, text := range []string{"a", "", "no", "null", "12", "a: b", "a #b", "it's", `"\d"`, "a\nb", "[a]", "Köln", "- a", "x:"} {
		var got map[any]any
		written := "key: {" + Key(text) + ": " + Scalar(text) + "}\nexpr: " + Expression(text)
		want := map[any]any{"key": map[string]any{text: text}, "expr": text}
		if err := yaml.Unmarshal([]byte(written), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s reads as %#v, %v", written, got, err)
		}
	}
}

func TestVariablesAreEscaped(t *testing.T) {
	if got := Scalar("${HOME}/a"); got != `"${{HOME}}/a"` {
		t.Errorf("got %s", got)
	}
}
