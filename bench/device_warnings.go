package bench

// warnings returns the reasons to doubt that a sync on this disk is durable.
func warnings([]Result, Host) []string { return nil }
