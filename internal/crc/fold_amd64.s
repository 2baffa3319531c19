#include "go_asm.h"
#include "textflag.h"

// FOLD moves the block sum forward and adds the block next. It overwrites Z4.
#define FOLD(sum, by, next) \
	VPCLMULQDQ $0x00, by, sum, Z4  \
	VPCLMULQDQ $0x11, by, sum, sum \
	VPTERNLOGD $0x96, next, Z4, sum

// func foldWith(b []byte, f *factors) uint32
TEXT ·foldWith(SB), NOSPLIT, $0-36
	MOVQ b_base+0(FP), SI
	MOVQ b_len+8(FP), DI
	MOVQ f+24(FP), BX

	// Begin the first block of 64 bytes with CX zeros, so that the text ends with a whole block.
	MOVQ        DI, CX
	NEGQ        CX
	ANDQ        $63, CX
	ADDQ        SI, DI // the end of the text
	MOVQ        $-1, AX
	SHLQ        CX, AX
	KMOVQ       AX, K1
	VPEXPANDB.Z (SI), K1, Z0
	NEGQ        CX
	VPXORQ      (factors_start+64)(BX)(CX*1), Z0, Z0
	LEAQ        64(SI)(CX*1), SI
	CMPQ        SI, DI
	JEQ         reduce

	// The initial value can reach into the second block.
	VBROADCASTI32X4 factors_by64(BX), Z5
	VMOVDQU64       (SI), Z1
	VPXORQ          (factors_start+128)(BX)(CX*1), Z1, Z1
	FOLD(Z0, Z5, Z1)
	ADDQ            $64, SI
	LEAQ            -256(DI), DX
	LEAQ            192(SI), AX
	CMPQ            AX, DX
	JGT             single

	// Four sums at once hide the latency of a multiplication.
	VBROADCASTI32X4 factors_by256(BX), Z6
	VMOVDQU64       (SI), Z1
	VMOVDQU64       64(SI), Z2
	VMOVDQU64       128(SI), Z3
	MOVQ            AX, SI

four:
	FOLD(Z0, Z6, (SI))
	FOLD(Z1, Z6, 64(SI))
	FOLD(Z2, Z6, 128(SI))
	FOLD(Z3, Z6, 192(SI))
	ADDQ $256, SI
	CMPQ SI, DX
	JLE  four
	FOLD(Z0, Z5, Z1)
	FOLD(Z0, Z5, Z2)
	FOLD(Z0, Z5, Z3)

single:
	CMPQ SI, DI
	JEQ  reduce
	FOLD(Z0, Z5, (SI))
	ADDQ $64, SI
	JMP  single

reduce:
	// From 64 bytes to 12.
	VPCLMULQDQ    $0x00, factors_toEnd(BX), Z0, Z1
	VPCLMULQDQ    $0x11, factors_toEnd(BX), Z0, Z0
	VPXORQ        Z1, Z0, Z0
	VEXTRACTI64X4 $1, Z0, Y1
	VPXOR         Y1, Y0, Y0
	VEXTRACTI128  $1, Y0, X1
	VPXOR         X1, X0, X0

	// To 8 bytes.
	VPMOVZXDQ  X0, X1
	VPSRLDQ    $4, X0, X0
	VPCLMULQDQ $0x00, factors_x64(BX), X1, X1
	VPXOR      X1, X0, X0

	// To the remainder, by Barrett's method.
	VPMOVZXDQ  X0, X1
	VPCLMULQDQ $0x00, factors_quotient(BX), X1, X1
	VPMOVZXDQ  X1, X1
	VPCLMULQDQ $0x00, factors_polynomial(BX), X1, X1
	VPXOR      X1, X0, X0
	VPEXTRD    $1, X0, AX
	VZEROUPPER
	NOTL       AX
	MOVL       AX, ret+32(FP)
	RET
