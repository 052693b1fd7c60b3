package main

import (
	"testing"

	"github.com/millrace/millrace"
)

// TestPipeline runs the tests at the end of the pipeline file.
func TestPipeline(t *testing.T) { millrace.RunTests(t, "pipeline.yaml") }
