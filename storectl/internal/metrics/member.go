package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/replicated"
)

func countVoters(s *replicated.Status) (n float64) {
	for _, p := range s.Peers {
		n += oneIf(p.Voter)
	}
	return n
}

// collectMember sends the metrics that every member exports. The leader adds some for each member.
func collectMember(metrics chan<- prometheus.Metric, s *replicated.Status) {
	out := sink{to: metrics, prefix: "rocketstore_member_"}
	out.gauge("term", "The raft term, which rises with each election.", float64(s.Term))
	out.gauge("leader", "1 if this member leads.", oneIf(s.Role == replicated.Leader))
	out.gauge("has_leader", "1 if this member knows a leader.", oneIf(s.Leader != ""))
	out.gauge("voter", "1 if this member votes.", oneIf(s.Voter))
	out.gauge("voters", "Members that have a vote, running or not.", countVoters(s))
	out.gauge("voters_wanted", "Members in the group's list or in --peers, whichever is longer.", float64(max(s.Listed, len(s.Peers))))
	out.gauge("ready", "1 if this member serves or keeps up, in a group with all its voters.", oneIf(s.Problem() == ""))
	out.gauge("behind", "1 if this member does not keep up with its leader.", oneIf(s.Behind))
	out.gauge("abstains", "1 if this member may have lost entries, and does not vote.", oneIf(s.Abstains))
	out.gauge("hidden", "1 if this member reaches none of its name servers.", oneIf(s.Hidden))
	out.gauge("disk_stuck", "1 if this member's disk hangs.", oneIf(s.Stuck))
	out.gauge("protected", "1 if this member refuses callers without credentials.", oneIf(s.Protected))
	out.gauge("disk_short", "1 if this member is short of disk space.", oneIf(s.Short))
	out.gauge("log_end_offset", "Physical offset at which this member's commit log ends.", float64(s.LogEnd))
	out.counter("mended_total", "Damaged places of the log and units of queues that this member has mended.", float64(s.Mended))
	if s.Role != replicated.Leader {
		return
	}
	for _, p := range s.Peers {
		peer := out.with("member", p.Addr)
		peer.gauge("lag_bytes", "Bytes of the leader's log that a member lacks.", float64(p.Lag))
		peer.gauge("reachable", "1 if a member answers the leader.", oneIf(p.Reachable))
	}
}
