// Package batches is the service behind atomic batches. It commits them, applies their consumer offsets and remembers their ids.
// Package batchlog has their form in the log.
//
// # Offsets and ids
//
// A batch may set consumer offsets and carry ids, which must take effect exactly when its messages do. A file of their own could not be
// written together with the log. So both derive from the batch's trailer, and a restart, a copy and a new leader all find them in the
// same way: [Service.CatchUp] applies the offsets, and [Service.readIDs] reads the ids.
//
// # Conditions
//
// A batch may require that a queue ends at some offset ([Draft.IfEnd]). The store's write path tests that itself, so conditions work
// with any Replicator. Nothing may enter the queue between the test and the append. A lone store holds the append lock meanwhile.
// A leader locks the named queues until its broker group has answered.
//
// A refusal, for a condition or a repeated id, rests on earlier records. A power cut or an election could still take those back,
// after the caller has acted on the refusal. So [Draft.Commit] reports it only when its reason is durable.
package batches
