package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// formatTrials write the events of a JSON file in a format, and read every column back. In files the peer is DuckDB.
// In a topic it is the same pipeline with JSON. What was read back is the result of both trials.
func formatTrials(c sweepCase) []trial {
	columns := flat
	if c.columns != "" {
		columns = columnsIn(c.columns)
	}
	ours := codec{c, strings.Fields(c.title)[0], columns}
	write := trial{name: "format/write " + c.title, ours: ours.writing, pipeline: ours.writer("events"), divide: 2, growth: true}
	read := trial{name: "format/read " + c.title, ours: ours.reading, pipeline: ours.reader("events"), divide: 2, growth: true}
	if c.duckdb != "" {
		write.versus, write.peer = duckDB, ours.duckWriting
		read.versus, read.peer = duckDB, ours.duckReading
	} else {
		plain := codec{sweepCase{in: c.in, source: c.source}, "json", columns}
		write.versus, write.peer = floor, plain.writing
		read.versus, read.peer = floor, plain.reading
	}
	switch {
	case c.runs == "read":
		return []trial{read}
	case c.in == "produce": // its floor is the pipeline that writes the same records
		return []trial{{name: "format/" + c.title, versus: floor, ours: ours.producing, peer: ours.writing, pipeline: write.pipeline, divide: 4}}
	}
	return []trial{write, read}
}

type codec struct {
	sweepCase
	format  string
	columns []column
}

// writer returns the pipeline that converts a file. With steps it writes JSON, which they have given the format's shape.
func (c codec) writer(file string) pipeline {
	p := pipeline{source: fileSource(file, "json", c.columns), steps: c.steps, target: "topic: JOB, format: " + c.format}
	switch {
	case c.steps != "":
		p.target = ""
	case c.in == "files":
		p.target = "directory: JOB.files, format: " + c.format
	}
	return p
}

// reader returns the pipeline that takes the greatest value of each column that a job has written.
func (c codec) reader(job string) pipeline {
	place := "topic: {name: " + job + ", end: latest}"
	if c.in == "files" {
		place = "file: '" + job + ".files/*'"
	}
	source := fmt.Sprintf("%s, format: %s, schema: %s", place, c.format, cmp.Or(c.schema, schemaOf(c.columns)))
	if c.source != "" {
		source += ", " + c.source
	}
	greatest := join(c.columns, func(each column) string {
		switch each.millrace {
		case "bool":
			return each.name + ": count() where " + each.name
		case "string": // or bytes, by the case's schema
			return each.name + ": max(string(" + each.name + "))"
		}
		return each.name + ": max(" + each.name + ")"
	})
	return pipeline{source: source, steps: "out: {from: events, aggregate: {compute: {rows: count(), " + greatest + "}}}"}
}

func (c codec) write(ctx context.Context, l *lab, with program, rows int) (job string, _ outcome) {
	job = l.newJob()
	return job, l.run(ctx, l.worker(with, job, c.writer(l.file(ctx, "json", c.columns, rows)), "none"))
}

func (c codec) read(ctx context.Context, l *lab, with program, job string) outcome {
	return l.run(ctx, l.connected(with, "query", l.write(l.newJob(), c.reader(job)), "--node", "out"))
}

func (c codec) writing(ctx context.Context, l *lab, with program, rows int) outcome {
	job, written := c.write(ctx, l, with, rows)
	return outcome{written.processor, func() []byte { return c.read(ctx, l, with, job).result() }}
}

func (c codec) reading(ctx context.Context, l *lab, with program, rows int) outcome {
	job, _ := c.write(ctx, l, with, rows)
	return c.read(ctx, l, with, job)
}

// producing times `produce --schema`, with the schema that a pipeline has registered.
func (c codec) producing(ctx context.Context, l *lab, with program, rows int) outcome {
	registered, _ := c.write(ctx, l, with, sampleRows)
	topic := l.newJob()
	produced := l.produce(ctx, with, topic, c.columns, rows, "--schema", "latest", "--subject", registered+"-value")
	return outcome{produced.processor, func() []byte { return c.read(ctx, l, with, topic).result() }}
}

func (c codec) duckWrite(ctx context.Context, l *lab, rows int) (file string, _ outcome) {
	file = l.newJob() + "." + c.duckdb
	return file, l.duck(ctx, duckView("events", l.file(ctx, "json", c.columns, rows), c.columns)+"COPY events TO '"+file+"'")
}

func (c codec) duckRead(ctx context.Context, l *lab, file string) outcome {
	greatest := join(c.columns, func(each column) string {
		if each.millrace == "bool" {
			return "count_if(" + each.name + ") AS " + each.name
		}
		return "max(" + each.name + ") AS " + each.name
	})
	return l.duck(ctx, duckView("events", file, c.columns)+duckRows("SELECT count(*) AS rows, "+greatest+" FROM events"))
}

func (c codec) duckWriting(ctx context.Context, l *lab, _ program, rows int) outcome {
	file, written := c.duckWrite(ctx, l, rows)
	return outcome{written.processor, func() []byte { return c.duckRead(ctx, l, file).result() }}
}

func (c codec) duckReading(ctx context.Context, l *lab, _ program, rows int) outcome {
	file, _ := c.duckWrite(ctx, l, rows)
	return c.duckRead(ctx, l, file)
}
