// Package opening reports on opening a store for writing, in the same words before it ([Plan]) and after it ([Outcome]).
package opening
