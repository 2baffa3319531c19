package replica

import "time"

// SetTablesEvery changes the interval between two copies of the tables.
func (c *Copy) SetTablesEvery(d time.Duration) { c.tablesEvery = d }
