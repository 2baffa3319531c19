package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/replicated"
)

const memberPrefix = "rocketstore_member_"

// ownGauges returns the metrics that every member exports.
func ownGauges() figures[replicated.Status] {
	type status = replicated.Status
	return figures[status]{
		{"term", "The raft term, which rises with each election.", gauge, func(s *status) int64 { return int64(s.Term) }},
		{"leader", "1 if this member leads.", gauge, func(s *status) int64 { return oneIf(s.Role == replicated.Leader) }},
		{"has_leader", "1 if this member knows a leader.", gauge, func(s *status) int64 { return oneIf(s.Leader != "") }},
		{"voter", "1 if this member votes.", gauge, func(s *status) int64 { return oneIf(s.Voter) }},
		{"voters", "Members that have a vote, running or not.", gauge, countVoters},
		{"voters_wanted", "Members in the group's list or in --peers, whichever is longer.", gauge, func(s *status) int64 { return int64(max(s.Listed, len(s.Peers))) }},
		{"ready", "1 if this member serves or keeps up, in a group with all its voters.", gauge, func(s *status) int64 { return oneIf(s.Problem() == "") }},
		{"behind", "1 if this member does not keep up with its leader.", gauge, func(s *status) int64 { return oneIf(s.Behind) }},
		{"abstains", "1 if this member may have lost entries, and does not vote.", gauge, func(s *status) int64 { return oneIf(s.Abstains) }},
		{"hidden", "1 if this member reaches none of its name servers.", gauge, func(s *status) int64 { return oneIf(s.Hidden) }},
		{"disk_stuck", "1 if this member's disk hangs.", gauge, func(s *status) int64 { return oneIf(s.Stuck) }},
		{"protected", "1 if this member refuses callers without credentials.", gauge, func(s *status) int64 { return oneIf(s.Protected) }},
		{"disk_short", "1 if this member is short of disk space.", gauge, func(s *status) int64 { return oneIf(s.Short) }},
		{"log_end_offset", "Physical offset at which this member's commit log ends.", gauge, func(s *status) int64 { return s.LogEnd }},
	}
}

// peerGauges returns the metrics that the leader exports for each member.
func peerGauges() figures[replicated.Peer] {
	return figures[replicated.Peer]{
		{"lag_bytes", "Bytes of the leader's log that a member lacks.", gauge, func(p *replicated.Peer) int64 { return p.Lag }},
		{"reachable", "1 if a member answers the leader.", gauge, func(p *replicated.Peer) int64 { return oneIf(p.Reachable) }},
	}
}

func countVoters(s *replicated.Status) (n int64) {
	for _, p := range s.Peers {
		n += oneIf(p.Voter)
	}
	return n
}

func repairedDesc() *prometheus.Desc {
	return prometheus.NewDesc(memberPrefix+"mended_total", "Damaged places of the log and units of queues that this member has mended.", nil, nil)
}

func describeMember(descs chan<- *prometheus.Desc) {
	descs <- repairedDesc()
	ownGauges().describe(descs, memberPrefix)
	peerGauges().describe(descs, memberPrefix, "member")
}

func collectMember(s replicated.Status, metrics chan<- prometheus.Metric) {
	ownGauges().collect(metrics, memberPrefix, &s, nil)
	metrics <- prometheus.MustNewConstMetric(repairedDesc(), prometheus.CounterValue, float64(s.Mended))
	if s.Role != replicated.Leader {
		return
	}
	for _, p := range s.Peers {
		peerGauges().collect(metrics, memberPrefix, &p, []string{"member"}, label(p.Addr))
	}
}
