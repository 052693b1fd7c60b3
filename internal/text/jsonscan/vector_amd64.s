//go:build !purego

#include "textflag.h"

// Neither function reads outside v. Where less than a full load remains, they load the last bytes
// of v instead, and shift the bits of those already seen out of the masks.

DATA chars<>+0(SB)/5, $"\"\\ {}"
GLOBL chars<>(SB), RODATA|NOPTR, $5

#define QUOTE chars<>+0(SB)
#define BACKSLASH chars<>+1(SB)
#define SPACE chars<>+2(SB)
#define OPEN chars<>+3(SB)
#define CLOSE chars<>+4(SB)

// SPECIAL sets a bit in CX for each of the 32 bytes at from that is not plain. The comparison with
// a space is signed, so it finds both control characters and bytes above ASCII.
#define SPECIAL(from) \
	VMOVDQU   from, Y0   \
	VPCMPEQB  Y0, Y1, Y4 \
	VPCMPEQB  Y0, Y2, Y5 \
	VPCMPGTB  Y0, Y3, Y6 \
	VPOR      Y4, Y5, Y4 \
	VPOR      Y4, Y6, Y4 \
	VPMOVMSKB Y4, CX

// func vectorPlainEnd(v []byte, p int) int
TEXT ·vectorPlainEnd(SB), NOSPLIT, $0-40
	MOVQ         v_base+0(FP), SI
	MOVQ         v_len+8(FP), DX
	MOVQ         p+24(FP), AX
	SUBQ         $32, DX          // where the last load begins
	VPBROADCASTB QUOTE, Y1
	VPBROADCASTB BACKSLASH, Y2
	VPBROADCASTB SPACE, Y3

next:
	CMPQ  AX, DX
	JGE   last
	SPECIAL((SI)(AX*1))
	TESTL CX, CX
	JNZ   found
	ADDQ  $32, AX
	JMP   next

last:
	SPECIAL((SI)(DX*1))
	BTSQ  $32, CX    // stop at the end of v
	MOVQ  AX, BX
	SUBQ  DX, BX
	SHRXQ BX, CX, CX

found:
	TZCNTQ CX, CX
	ADDQ   CX, AX
	MOVQ   AX, ret+32(FP)
	VZEROUPPER
	RET

// MASK joins the comparisons in Y2 and Y3 into 64 bits, without the lowest CX.
#define MASK(to) \
	VPMOVMSKB Y2, to  \
	VPMOVMSKB Y3, BX  \
	SHLQ      $32, BX \
	ORQ       BX, to  \
	SHRXQ     CX, to, to

// func vectorNestedEnd(v []byte, p int) int
//
// Each block of 64 bytes becomes masks with a bit per byte. Arithmetic on the masks removes what is
// escaped or in strings, so that only brackets are visited (Langdale and Lemire, "Parsing Gigabytes
// of JSON per Second").
//
//	AX   the block's index
//	R8   the open brackets: a 1, then a bit for each, set for a brace
//	R9   all ones if the block begins in a string
//	R10  1 if the block's first byte is escaped
//	R11  quotes
//	R12  backslashes
//	R13  brackets
//	R14  the even bits
TEXT ·vectorNestedEnd(SB), NOSPLIT, $0-40
	MOVQ         v_base+0(FP), SI
	MOVQ         v_len+8(FP), DX
	MOVQ         p+24(FP), AX
	SUBQ         $64, DX                  // where the last load begins
	MOVL         $1, R8
	XORL         R9, R9
	XORL         R10, R10
	MOVQ         $0x5555555555555555, R14
	VPBROADCASTB QUOTE, Y8
	VPBROADCASTB BACKSLASH, Y9
	VPBROADCASTB SPACE, Y10
	VPBROADCASTB OPEN, Y11
	VPBROADCASTB CLOSE, Y12
	VPCMPEQB     X13, X13, X13

block:
	MOVQ    AX, DI
	CMPQ    DI, DX
	CMOVQGT DX, DI
	MOVQ    AX, CX
	SUBQ    DI, CX            // bytes of this load that the last one had
	CMPQ    CX, $64
	JGE     undecided
	VMOVDQU (SI)(DI*1), Y0
	VMOVDQU 32(SI)(DI*1), Y1

	VPCMPEQB Y0, Y8, Y2
	VPCMPEQB Y1, Y8, Y3
	MASK(R11)
	VPCMPEQB Y0, Y9, Y2
	VPCMPEQB Y1, Y9, Y3
	MASK(R12)
	VPOR     Y0, Y10, Y0 // turns [ and ] into { and }
	VPOR     Y1, Y10, Y1
	VPCMPEQB Y0, Y11, Y2
	VPCMPEQB Y1, Y11, Y3
	VPCMPEQB Y0, Y12, Y0
	VPCMPEQB Y1, Y12, Y1
	VPOR     Y0, Y2, Y2
	VPOR     Y1, Y3, Y3
	MASK(R13)

	// In a run of backslashes, the first and then every second one escapes the next byte. Adding
	// its first bit to a run clears it, which tells the runs that begin at even bits from the others.
	ANDNQ R12, R10, R12
	LEAQ  (R12)(R12*1), BX
	ANDNQ R12, BX, BX      // the first of each run
	ANDQ  R14, BX
	ADDQ  R12, BX          // the runs that begin at odd bits remain
	XORQ  R14, BX
	ANDQ  R12, BX          // the backslashes that escape
	LEAQ  (R10)(BX*2), CX  // the bytes that are escaped
	SHRQ  $63, BX
	MOVQ  BX, R10
	ANDNQ R11, CX, R11

	// A byte is in a string if an odd number of quotes precede it. A carry-less multiplication
	// by all ones gives that parity for every bit.
	VMOVQ      R11, X2
	VPCLMULQDQ $0, X13, X2, X2
	VMOVQ      X2, BX
	XORQ       BX, R9
	ANDNQ      R12, R9, BX
	JNZ        undecided       // a backslash outside a string escapes nothing
	ANDNQ      R13, R9, R13
	SARQ       $63, R9
	TESTQ      R13, R13
	JZ         advance

bracket:
	TZCNTQ  R13, DI
	ADDQ    AX, DI
	MOVBLZX (SI)(DI*1), BX
	TESTB   $2, BX         // set in [ and {
	JZ      close
	BTL     $5, BX         // set in { and }
	ADCQ    R8, R8
	JCS     undecided
	BLSRQ   R13, R13
	JNZ     bracket
	JMP     advance

close:
	SHRL  $5, BX
	XORL  R8, BX
	TESTB $1, BX
	JNZ   undecided
	SHRQ  $1, R8
	CMPQ  R8, $1
	JEQ   found
	BLSRQ R13, R13
	JNZ   bracket

advance:
	ADDQ $64, AX
	JMP  block

found:
	INCQ DI
	MOVQ DI, ret+32(FP)
	VZEROUPPER
	RET

undecided:
	MOVQ $0, ret+32(FP)
	VZEROUPPER
	RET
