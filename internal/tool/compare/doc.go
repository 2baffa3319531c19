// Package compare finds the messages in which two stores differ.
//
// It matches messages by content, not by offset, because an import gives them other offsets and unpacks the batches of 5.x. A round
// has two steps:
//
//   - It walks both logs together, in the order of their store times. It remembers the hashes of each message until the other
//     log shows the same ones. Copies of one log therefore need memory only for their differences.
//   - It walks each log again that has messages left, and reports those.
//
// One round is enough for up to 1048576 unmatched messages, which take about 400 MiB. Beyond that, two rules keep the result
// complete within the same memory:
//
//   - A message is not remembered if it was born before or after all messages of its topic in the other store. That covers
//     expired segments and a slave that lags.
//   - A round that still has too many leaves half of the hash values to a later round.
package compare
