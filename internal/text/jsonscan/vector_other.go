//go:build !amd64 || purego

package jsonscan

const vectorized = false

func vectorPlainEnd([]byte, int) int { panic("jsonscan: no vector instructions") }

func vectorNestedEnd([]byte, int) int { panic("jsonscan: no vector instructions") }
