package main

import (
	"testing"

	"github.com/millrace/millrace"
)

func TestPipeline(t *testing.T) { millrace.RunTests(t, "pipeline.yaml") }
