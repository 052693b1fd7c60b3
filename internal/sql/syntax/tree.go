// Package syntax parses a SELECT of PostgreSQL's dialect into a tree with positions. It knows no tables and no types.
//
// Spellings that mean the same give the same tree. A clause that the tree cannot hold is refused.
package syntax

// A Span is the runes [From, To) of the query as written, with its variables unexpanded.
type Span struct{ From, To int }

// An Ident is a name as it was spelled. Name is empty if it was left out.
type Ident struct {
	Span
	Name   string
	Quoted bool
}

// A Query has exactly one of Select, Set, Values and Nested.
type Query struct {
	Span
	With   []*CTE
	Select *Select
	Set    *SetOperation
	Values [][]*Expr
	Nested *Query // in parentheses, if the clauses of the two levels do not fit into one

	OrderBy       []Order
	OrderAt       Span  // the words ORDER BY
	Limit, Offset *Expr // nil for none, and for LIMIT ALL
	WithTies      bool
}

// A CTE is a named query of WITH.
type CTE struct {
	Name    Ident
	Columns []Ident
	Query   *Query
}

// A SetOperation combines two queries. Its Span is that of the operator.
type SetOperation struct {
	Span
	Op          string // union, intersect or except
	All         bool   // only with union
	Left, Right *Query
}

// A Select is one SELECT. The windows of its WINDOW clause have been copied to where they are used.
type Select struct {
	Span
	Distinct   bool
	DistinctOn []*Expr // Distinct is then false
	Items      []Item
	From       *Table // nil for none; a comma is an inner join without a condition
	Where      *Expr
	// GroupBy lists the grouping sets, with ROLLUP and CUBE multiplied out. A plain GROUP BY has one.
	GroupBy    [][]*Expr
	GroupByAll bool
	Having     *Expr
	Qualify    *Expr
}

// An Item is an element of the select list.
type Item struct {
	Expr *Expr
	As   Ident
	Name string // PostgreSQL's name for the column if there is no alias, such as count or ?column?; empty for a Name, Star or Scalar
}

// An Order is an element of ORDER BY.
type Order struct {
	Expr       *Expr
	Desc       bool
	NullsFirst bool // unless written, the same as Desc
}

// A Table is an element of FROM. It has exactly one of Source, Query, Join, Windows and Func.
type Table struct {
	Span
	Source  *Source
	Query   *Query
	Join    *Join
	Windows *Windows
	Func    *Expr // a Call, such as unnest; it may have had LATERAL

	Ordinality bool  // of Func
	AsOf       *Expr // FOR SYSTEM_TIME AS OF
	As         Ident
	Columns    []Ident // after the alias
}

// A Source names an input or a CTE. A name of several parts is joined with dots.
type Source struct {
	Ident
	Literal bool // it is in single quotes
	CTE     *CTE // what it names, unless that is an input
}

// A Join has On, Using or neither. Its Span is that of the keywords or the comma.
type Join struct {
	Span
	Kind        string // inner, left, right or full
	Left, Right *Table
	On          *Expr
	Using       []Ident
}

// Windows is a call of tumble, hop, cumulate or session, in either spelling.
type Windows struct {
	Kind        string
	Input       *Table  // a Source or a Query
	PartitionBy []*Expr // of Flink's session
	Time        *Expr   // a Name
	Lengths     []*Expr // the remaining arguments
}

// Kind is the kind of an expression.
type Kind uint8

// The kinds of expressions, with the fields that they use.
const (
	Null   Kind = iota
	Bool        // Text: true or false
	Number      // Text: in decimal, with the sign if it is negative
	String      // Text: the value
	Name        // Path
	Star        // Path: the table, if any; only as an Item
	// Operator has Args and, in Text, a symbol such as +, <>, ||, ~* or ->>, or one of: and, or (both with two or more Args), not,
	// is null, is true, is false, is distinct from, between, in, like, ilike, similar to (each with ESCAPE as a third
	// argument), at time zone, [] and [:]. A negated form is wrapped in not.
	Operator
	// Call has Args, the name in Text, in lower case unless quoted, and what aggregates and window functions take. count(*)
	// has no Args. Special syntax becomes a plain call: extract('year', x), substring(s, from, for), strpos(s, sub), btrim(s, chars),
	// ltrim, rtrim, overlay(s, with, from, for), overlaps(a, b, c, d), now(), current_date().
	Call
	// Cast has one of Args, Type and Try. DATE 'x' and INTERVAL '1' DAY are casts of a String.
	Cast
	Case    // Args: condition, result, ..., and the ELSE, which is always there
	CaseOf  // Args: the operand; value, result, ...; and the ELSE
	Row     // Args
	Array   // Args
	Member  // the member Path[0] of Args[0]
	Scalar  // Query
	Exists  // Query
	Any     // Args[0], the operator in Text, and Query or the array Args[1]. IN is = ANY, and x < ALL is not (x >= ANY)
	ArrayOf // Query
	Column  // ID; what the lowering makes of a Name
)

// An Expr is an expression.
type Expr struct {
	Span
	Kind  Kind
	Text  string
	Shown string // of a literal with variables: Text with them unexpanded
	Path  []Ident
	Args  []*Expr
	Query *Query
	ID    int

	Parameter *Parameter // of a literal that stands for one which is being described
	Otherwise *Expr      // of a Name: its value if no column has that name
	Typeless  bool       // of a Null: it still fits any type as a column of a subquery, where a written NULL becomes text

	Type Type
	Try  bool

	Distinct    bool
	OrderBy     []Order
	WithinGroup bool // OrderBy was written that way
	Filter      *Expr
	Over        *Over
}

// A Type is the target of a cast.
type Type struct {
	Name      string // in lower case, with single spaces: double precision
	Modifiers []int  // numeric(10, 2)
	Unit      string // of an interval, in the singular: day
	Array     bool
}

// Over is the window of a window function.
type Over struct {
	Span
	PartitionBy []*Expr
	OrderBy     []Order
	Frame       Frame // unless written, RANGE from UNBOUNDED PRECEDING to CURRENT ROW
}

// A Frame is the part of a partition that a window function reads.
type Frame struct {
	Unit       string // rows, range or groups
	Start, End Bound
}

// A Bound is one end of a frame. The zero Bound is CURRENT ROW.
type Bound struct {
	Sign   int   // -1 for PRECEDING, 1 for FOLLOWING
	Offset *Expr // nil for UNBOUNDED
}
