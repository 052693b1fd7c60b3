package bind

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

type rule struct{ Above float64 }

type settings struct {
	After   time.Duration `doc:"How long."`
	Retries uint8         `default:"3"`
	Token   *string       `millrace:",secret"`
	Limit   *int
	Columns []string
	Headers map[string]string
	Rules   []rule
}

func (s *settings) Validate() error {
	if s.After == 0 {
		return errors.New("after must not be 0")
	}
	return nil
}

func TestConfig(t *testing.T) {
	c := must(ConfigOf[settings]())
	var keys string
	for _, f := range c.Fields() {
		keys += fmt.Sprintf("%s %s %v %v %s%s%s, ", f.Name, f.Type, f.Required, f.Secret, f.Doc, f.Default, f.Max)
	}
	if keys != "after duration true false How long., retries int false false 3255, token string false true , limit int false false , "+
		"columns names false false , headers strings false false , rules list false false , " {
		t.Errorf("the keys are %s", keys)
	}
	got, err := c.Decode(spec.Config{Values: map[string]spec.Value{
		"after": {Duration: time.Minute}, "retries": {Int: 3}, "token": {Set: true, Text: "t"}, "columns": {Names: []spec.Value{{Text: "a"}}},
		"headers": {Map: []spec.Entry{{Key: "k", Value: spec.Value{Text: "v"}}}},
		"rules":   {List: []spec.Config{{Values: map[string]spec.Value{"above": {Float: 1.5}}}}},
	}})
	if want := (settings{time.Minute, 3, new("t"), nil, []string{"a"}, map[string]string{"k": "v"}, []rule{{1.5}}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	wantError(t, second(c.Decode(spec.Config{Pos: spec.Pos{File: "p.yaml", Line: 3, Col: 5}})), "p.yaml:3:5: after must not be 0")
	wantError(t, second(ConfigOf[struct{ Ports []int }]()), "field Ports: the type []int")
}
