package cli

import "testing"

// plan found nothing wrong with an edit, and then the registry stopped the run.
func TestPlanForeseesTheRegistrysRefusal(t *testing.T) {
	t.Parallel()
	brokers, _ := withRegistry(t, "")
	millrace(t, "", "produce", "out", "-b", brokers, "--schema", file(t, "s.avsc", avroRecord(`{"name": "id", "type": "long"}`))).want(t, 0)
	plan := func(columns string) outcome {
		text := "pipeline: p\nsources:\n  in: {topic: in, format: json, schema: " + columns + "}\nsinks:\n  out: {from: in, topic: out, format: avro}\n"
		return millrace(t, "", "plan", file(t, "p.yaml", text), "-b", brokers)
	}
	plan("{id: int64, added: string}").want(t, 0)
	plan("{id: string}").want(t, 1, "run would not start: sink out", "field id")
}
