package cli

import "testing"

func TestQuerySkipsAFailedRowInEveryGroupingSet(t *testing.T) {
	t.Parallel()
	const largest = "9223372036854775807"
	path := file(t, "rows.csv", "a,b,n\np,1,1\np,z,2\nq,2,"+largest+"\nq,2,3\nq,y,4\n")
	ask := func(items, sets string) outcome {
		return query(t, "SELECT a, "+items+" FROM '"+path+"' GROUP BY "+sets+" ORDER BY 1, 2", "--skip-errors --schema b: string")
	}
	for _, count := range []string{"count(*)", "count(DISTINCT (n, a))"} { // with subtotals, and without
		ask("b::int AS k, "+count+" AS v", "ROLLUP (a, b::int)").wantAnswer(t, "a,k,v;p,1,1;p,,1;q,2,2;q,,2;,,3", "rows skipped: 2,")
		ask("b::int AS k, "+count+" AS v", "GROUPING SETS (a, b::int, ())").wantAnswer(t, "a,k,v;p,,1;q,,2;,1,1;,2,2;,,3", "rows skipped: 2,")
	}
	ask("avg(b::int) AS v", "ROLLUP (a)").wantAnswer(t, "a,v;p,1;q,2;,1.6666666666666667", "rows skipped: 2,")
	ask("sum(b::int) FILTER (WHERE b < 'a') AS v, count(*) AS n", "ROLLUP (a)").wantAnswer(t, "a,v,n;p,1,2;q,4,3;,5,5")
	// The total overflows as the sum of q does, so it is null, and not that of p alone.
	ask("sum(n) AS v", "ROLLUP (a)").wantAnswer(t, "a,v;p,3;,", "rows skipped: 2,")
}
