package check

import (
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// unknownLosses returns the reasons why more messages may be destroyed than the check has counted.
func (c *checker) unknownLosses() (reasons []string) {
	add := func(applies bool, reason string) {
		if applies {
			reasons = append(reasons, reason)
		}
	}
	unitsComplete := c.stats.Clean && c.stats.Units > 0 && !c.out.hasFault(lacksUnits...)
	unexplained, doubtful := c.log.coverage().open(0, math.MaxInt64)
	if !unitsComplete || c.states.hasRedo { // prepared messages and rollbacks of 3.1 have no units
		unexplained += doubtful
	}
	add(unexplained > 0, fmt.Sprintf("no queue tells what %d damaged or missing bytes of the log held", unexplained))
	add(c.loss.unexplainedOffsets() > 0, "a queue lacks its units, and its records pass over queue offsets: those messages may be lost, or were never here")
	add(c.out.hasFault(finding.BadBlank) && !unitsComplete, "the marker at the end of a file of the log is wrong, and may have been a record")
	add(c.hasUncountedEnd(unitsComplete), "the log has lost its end, and the queues may not show all that was there")
	add(c.out.hasFault(damagedArchive...), "a compaction log or tiered storage is damaged; the findings name its messages")
	add(c.loss.lacksKeptList, "the list of the kept files cannot be read, and only it tells which of their messages were live")
	add(len(c.out.errorsSeen) > 0 || c.out.hasFault(finding.Unreadable, finding.NotRead), "a part of the store was not read")
	add(c.loss.overflow, "there are too many separate losses to count them all")
	return reasons
}

// hasUncountedEnd reports whether the log has lost more of its end than the units may show.
func (c *checker) hasUncountedEnd(unitsComplete bool) bool {
	if !c.out.hasFault(pointsPastEnd...) {
		return false
	}
	othersGoFurther := max(c.indexedUpTo(), c.dir.MarkerEnd()-1) >= c.queues.unitEnd
	return !unitsComplete || !c.out.hasFault(finding.UnitBeyond) || othersGoFurther
}

// hasFault reports whether a warning or an error of one of the kinds was found.
func (r *reporter) hasFault(kinds ...finding.Kind) bool {
	return slices.ContainsFunc(kinds, func(k finding.Kind) bool { return r.faults[k] })
}

// Kinds of findings, by what they mean for the counts.
var (
	lacksUnits = []finding.Kind{finding.MissingQueue, finding.MissingUnits, finding.QueueBehind, finding.BadUnit, finding.WrongUnit}

	pointsPastEnd = []finding.Kind{finding.UnitBeyond, finding.EntryBeyond, finding.RedoBeyond, finding.CheckpointBeyond, finding.LostEnd, finding.EmptyLog}

	damagedIndex = []finding.Kind{finding.BadIndex, finding.WrongEntry, finding.WrongHeader}

	damagedArchive = []finding.Kind{finding.BadCompactedRecord, finding.BadCompactionLog, finding.LostEarlier, finding.BadCompactionLayout, finding.BadTieredRecord, finding.BadTieredFile}
)
