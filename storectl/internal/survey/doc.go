// Package survey asks the members of a replicated broker for their status, and works out the problem of each from all the answers.
package survey
