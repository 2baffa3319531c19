// Package contexts tests what each exported method and function does with a context that has already ended.
//
// A service stops by cancelling one context, and then still makes calls with it. rules_test.go defines the rules for such calls. Each
// other file has the rows of some packages. A row names a method and its rule, prepares a subject, and says how to see the effect.
// A new method with a context needs a row.
//
// huge_test.go calls the same subjects with texts and batches that are far too large. Their refusals must be short and cheap.
package contexts
