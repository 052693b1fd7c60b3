package expr

// Operators lists every operator, those that bind tightest first.
func Operators() []Function {
	op := func(name, signature, doc, nulls, faults string, examples ...Example) Function {
		return Function{Name: name, Category: "operators", Signatures: []string{signature}, Doc: doc, Nulls: nulls, Errors: faults, Examples: examples}
	}
	return []Function{
		op("??", "a ?? b", "`a` unless it is null, otherwise `b`, which is evaluated only then. Needs parentheses when mixed with another operator.", "null only if both are", "", Example{"int(nil) ?? 5", "5"}),
		op("^ **", "x ^ y", "Power; the result is float64.", "", "", Example{"2 ^ 10", "1024.0"}),
		op("-x", "-x", "Negation of a number or a duration.", "", "the smallest int64", Example{"-(3)", "-3"}),
		op("*", "x * y", "Product: int64 for two integers, float64 if either is a float, otherwise a [decimal](#decimals). A duration times an integer is a duration.", "", "integer overflow", Example{"2 * 3", "6"}, Example{"2 * 1.5", "3.0"}, Example{"decimal(12.3, 2) * 3", "decimal(36.90, 2)"}),
		op("/", "x / y", "Quotient; always float64, even for two integers or two durations. For integer division see `idiv`.", "", "a divisor of zero", Example{"7 / 2", "3.5"}),
		op("%", "a % b", "Remainder, with the sign of `a` and the type of `a + b`. An untyped value counts as an integer unless the other side is a float or a decimal.", "", "a divisor of zero", Example{"7 % 3", "1"}, Example{"-7 % 3", "-1"}, Example{"7.5 % 2", "1.5"}, Example{"decimal(1.00, 2) % 0.3", "decimal(0.10, 2)"}),
		op("not !", "not a", "Negation. It binds tighter than comparisons: write `not (a == b)`.", "not null is null", "", Example{"not true", "false"}),
		op("+ -", "x + y", "Sum and difference: int64 for two integers, float64 if either is a float, otherwise a [decimal](#decimals). A timestamp plus or minus a duration is a timestamp; the difference of two timestamps is a duration. [Dates](#dates) count in days. `+` also concatenates strings.", "", "overflow; a text longer than 1 MiB", Example{"1 + 2", "3"}, Example{`"a" + "b"`, `"ab"`}),
		op("== !=", "x == y", "Equality. Integers, floats and decimals compare by value; NaN equals nothing. `== nil` means IS NULL and `!= nil` IS NOT NULL.", "null, except when comparing with `nil`", "", Example{"9007199254740993 == 9007199254740992.0", "false"}, Example{"int(nil) == nil", "true"}, Example{"int(nil) == 1", "nil"}),
		op("< <= > >=", "x < y", "Order of numbers, strings (by their bytes), timestamps, [dates](#dates) and durations. `a < b < c` means `a < b and b < c`.", "", "", Example{"1 < 1.5", "true"}),
		op("in", "x in [a, b]", "Whether x equals an element of the list, is a key of the map, or is in the inclusive range `lo..hi`. `not in` is the negation.", "", "", Example{"2 in [1, 2]", "true"}, Example{"5 in 1..3", "false"}, Example{`"b" not in ["a"]`, "true"}),
		op("contains", "s contains sub", "Whether the text occurs in the string; `startsWith` and `endsWith` test its ends. Each has a `not` form.", "", "", Example{`"millrace" contains "race"`, "true"}),
		op("matches", "s matches pattern", "Whether a regular expression matches anywhere in the string; see `regex_match`.", "", "", Example{`"a1" matches "^[a-z][0-9]$"`, "true"}),
		op("and &&", "a and b", "Three-valued; the right side is evaluated only where the left is not false.", "`false and null` is false, otherwise null", "", Example{"true and false", "false"}),
		op("or ||", "a or b", "Three-valued; the right side is evaluated only where the left is not true.", "`true or null` is true, otherwise null", "", Example{"true or false", "true"}),
		op("? : if", "c ? a : b", "The same as `if c {a} else {b}`. Each branch is evaluated only for the rows that take it.", "a null condition takes the else branch", "", Example{`if 1 > 2 {"a"} else {"b"}`, `"b"`}),
		op("|", "x | f(y)", "The same as `f(x, y)`.", "", "", Example{`" a " | trim() | upper()`, `"A"`}),
		op("let", "let x = e; body", "Names a value for use after the semicolon. It is computed once, before the body.", "", "", Example{"let x = 2; x * x", "4"}),
	}
}
