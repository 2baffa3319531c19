package assembly

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/recovery"
)

// completeReport adds the warnings that recovery cannot give.
func (s *opener) completeReport() { s.report.Warnings = append(s.report.Warnings, s.warnings...) }

// lostLog returns where the log ended if all of it is gone, so that the store only looks new. Otherwise it returns 0.
func (s *opener) lostLog() int64 {
	if s.report.LogEnd > 0 || s.refused {
		return 0
	}
	return derive.LogEndAt(s.lastStop)
}

func (s *opener) warned(kind string) bool {
	return slices.ContainsFunc(s.report.Warnings, func(w recovery.Warning) bool { return w.Kind == kind })
}

// lossKinds are the warnings of recovery after which a consumer misses a message. An ordinary kill leaves none of them.
var lossKinds = []string{
	kinds.LostPages, kinds.Lost, kinds.Missing, kinds.Cut, kinds.Skipped, kinds.Hidden,
	kinds.OffsetTwice, kinds.UnsafeTopic, kinds.NoPrepared, kinds.OtherEngine, kinds.NotRead, kinds.Gone,
}

// logWarnings tells a program that does not read [Store.Report] of the first loss, and of the first group that was past the end.
func (s *Store) logWarnings() {
	if i := slices.IndexFunc(s.report.Warnings, func(w recovery.Warning) bool { return w.Kind == kinds.OffsetPastEnd }); i >= 0 {
		w := s.report.Warnings[i]
		s.opts.Logger.Warn("a group's offset was past the end of its queue", "file", w.File, "text", w.Text)
	}
	for _, w := range s.report.Warnings {
		if slices.Contains(lossKinds, w.Kind) {
			s.opts.Logger.Error("some messages are lost or cannot be served; Store.Report lists all warnings", "kind", w.Kind, "file", w.File, "text", w.Text)
			return
		}
	}
}
