package operator

// Migrator is an operator that converts the state of an earlier program while it runs.
type Migrator interface {
	// Migration is called at the end of each epoch.
	Migration() Migration
}

// Migration is how far one instance of an operator has come.
type Migration struct {
	Shown    bool // the program has a migration, or the instance has found state of an earlier format
	Sweeping bool // it has keys left to visit, and needs further epochs even without input
	Done     bool // all its state has the present format
	// Visited counts the keys that it has looked at, and Failed those that it could not convert.
	Visited, Failed int64
}
