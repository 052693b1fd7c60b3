//go:build !purego

#include "textflag.h"

#define AHEAD 2048

// func prefetch(p *byte, n int)
TEXT ·prefetch(SB), NOSPLIT, $0-16
	MOVQ p+0(FP), AX
	MOVQ n+8(FP), CX

next:
	PREFETCHT0 AHEAD(AX)
	PREFETCHT0 (AHEAD+64)(AX)
	PREFETCHT0 (AHEAD+128)(AX)
	PREFETCHT0 (AHEAD+192)(AX)
	ADDQ       $256, AX
	SUBQ       $256, CX
	JG         next
	RET
