package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
)

// Why shows what keeps a message from its consumers now, while [Dir.Trace] returns its history. The steps are batch, transaction,
// removal, delay, record, queue unit, tags code, topic and group settings, group offset and retries. Why reports any damage that
// it meets. It returns an error and no result if something could not be read.
func (d *Dir) Why(ctx context.Context, q why.Request, report func(finding.Finding)) (*why.Result, error) {
	return why.Run(ctx, d.configured(), q, report)
}

// Trace returns the history of the message with an id or unique key, oldest event first. The events come from the
// message's records in all topics, from the end of its transaction, and from the trace topic. The result is empty
// for an unknown message. Trace reports any damage that it meets.
func (d *Dir) Trace(ctx context.Context, id string, o why.TraceOptions, report func(finding.Finding)) ([]why.Event, error) {
	return why.Trace(ctx, d.configured(), id, o, report)
}
