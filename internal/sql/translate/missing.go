package translate

import (
	"strings"

	"github.com/millrace/millrace/internal/contract/hints"
)

// missing has a hint for functions of PostgreSQL that are not in the table. Neither our functions nor the program's answer to
// their names, since they could mean something else.
var missing = byName(map[string]string{
	"random_normal setseed gen_random_uuid uuidv4 uuidv7": "a rerun must give the same rows; write hash(id::text) or md5(id::text)",
	"clock_timestamp timeofday":                           "write now()",
	"current_time localtime make_time":                    "write to_char(x, 'HH24:MI:SS')",
	"to_number":                                           "remove the symbols with replace, and cast the rest to numeric",
	"justify_days":                                        "write justify_interval",
	"regexp_instr":                                        "write strpos(s, regexp_substr(s, pattern))",
	"row_to_json json_object jsonb_object":                "write json_build_object('name', value, ...)",
	"json_each jsonb_each json_each_text jsonb_each_text": "write jsonb_object_keys(x) AS key, and x -> key",
	"json_value json_query json_exists jsonb_path_query jsonb_path_query_first jsonb_path_query_array jsonb_path_exists jsonb_path_match " +
		"json_to_record jsonb_to_record json_to_recordset jsonb_to_recordset json_populate_record jsonb_populate_record": "take the parts with -> and ->>",
	"jsonb_set jsonb_insert json_strip_nulls jsonb_strip_nulls jsonb_pretty":                           "build the value with json_build_object",
	"to_tsvector to_tsquery plainto_tsquery phraseto_tsquery websearch_to_tsquery ts_rank ts_headline": "search with ILIKE or ~*",
	"bit_and bit_or bit_xor":            "write bool_and or bool_or for each bit",
	"sha224 sha384 sha512 crc32 crc32c": "write sha256 or md5",
	"int4range int8range numrange daterange tsrange tstzrange range_agg isempty": "compare with both bounds, or write OVERLAPS",
	"host hostmask inet cidr masklen netmask network broadcast family abbrev":    "write ip_in(address, network)",
	"uuid": "a UUID is text here, so leave out the conversion",
	"timestamp timestamptz interval numeric decimal int float varchar": "write CAST(x AS type)",
	"gcd lcm scale min_scale trim_scale erf erfc gamma lgamma sinh cosh tanh asinh acosh atanh sind cosd tand cotd asind acosd atand atan2d " +
		"normalize casefold unistr to_ascii to_bin to_oct quote_ident quote_literal quote_nullable parse_ident convert bit_count get_bit get_byte set_bit set_byte " +
		"array_dims array_ndims array_fill array_sample array_shuffle array_sort array_reverse trim_array date_subtract isfinite " +
		"area center diameter radius point box circle polygon xmlagg xpath nextval currval version pg_typeof pg_sleep current_setting current_database": seeReference,
})

// otherDialects has a hint for names that PostgreSQL does not have. A program can register them.
var otherDialects = byName(map[string]string{
	"ifnull nvl isnull":                  "write coalesce(a, b)",
	"if iif iff nvl2":                    "write CASE WHEN c THEN a ELSE b END",
	"proctime":                           hints.Arrival + ", and write that column",
	"try":                                "write TRY_CAST(x AS type)",
	"duration":                           "write INTERVAL '5 minutes'",
	"datediff date_diff julianday":       "subtract the dates: a::date - b::date",
	"timestampdiff unix_timestamp epoch": "write extract(epoch FROM x)",
	"dateadd date_add date_sub adddate subdate timestampadd": "write x + n * INTERVAL '1 day'",
	"date_format strftime monthname dayname":                 "write to_char(x, 'YYYY-MM-DD')",
	"str_to_date strptime from_unixtime":                     "write to_date or to_timestamp",
	"dayofweek dayofyear quarter week datepart":              "write extract(field FROM x)",
	"getdate curdate sysdate today":                          "write now() or current_date",
	"instr locate charindex":                                 "write strpos(text, part)",
	"group_concat listagg":                                   "write string_agg(x, ',')",
	"count_if countif":                                       "write count(*) FILTER (WHERE c)",
	"regexp_extract":                                         "write substring(text FROM pattern)",
	"json_extract json_extract_string get_json_object":       "write x ->> 'name'",
	"arg_max arg_min argmax argmin":                          "write max_by(x, y) or min_by(x, y)",
})

func byName(hints map[string]string) map[string]string {
	out := map[string]string{}
	for names, hint := range hints {
		for name := range strings.FieldsSeq(names) {
			out[name] = hint
		}
	}
	return out
}
