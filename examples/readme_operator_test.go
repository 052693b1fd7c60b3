package examples_test

import "github.com/millrace/millrace"

// README's operator becomes part of the test binary, which TestReadmeWalkThrough runs as the reader's program.
func init() {
	type Config struct{ Limit int64 }
	type Click struct{ Price int64 }
	type Alert struct{ Spent int64 }
	millrace.Keyed("budget", func(c Config) millrace.Process[Click, int64, Alert] {
		return millrace.Process[Click, int64, Alert]{
			Row: func(k *millrace.Key[int64, Alert], click Click) error {
				k.State += click.Price
				if k.State > c.Limit {
					k.Emit(Alert{Spent: k.State})
				}
				return nil
			},
		}
	})
}
