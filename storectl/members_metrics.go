package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketstore/rocketstore/replicated"
)

// memberGauge is one metric of a member of a replicated broker. T is what it is read from.
type memberGauge[T any] struct {
	name, help string
	value      func(*T) int64
}

func (g *memberGauge[T]) desc(labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("rocketstore_member_"+g.name, g.help, labels, nil)
}

// ownGauges returns the metrics that every member exports.
func ownGauges() []memberGauge[replicated.Status] {
	type status = replicated.Status
	return []memberGauge[status]{
		{"term", "The raft term, which rises with each election.", func(s *status) int64 { return int64(s.Term) }},
		{"leader", "1 if this member leads.", func(s *status) int64 { return oneIf(s.Role == replicated.Leader) }},
		{"has_leader", "1 if this member knows a leader.", func(s *status) int64 { return oneIf(s.Leader != "") }},
		{"voter", "1 if this member votes.", func(s *status) int64 { return oneIf(s.Voter) }},
		{"voters", "Members that have a vote, running or not.", countVoters},
		{"voters_wanted", "Members in the group's list or in --peers, whichever is longer.", func(s *status) int64 { return int64(max(s.Listed, len(s.Peers))) }},
		{"ready", "1 if this member serves or keeps up, in a group with all its voters.", func(s *status) int64 { return oneIf(s.Problem() == "") }},
		{"behind", "1 if this member does not keep up with its leader.", func(s *status) int64 { return oneIf(s.Behind != "") }},
		{"abstains", "1 if this member may have lost entries, and does not vote.", func(s *status) int64 { return oneIf(s.Abstains) }},
		{"hidden", "1 if this member reaches none of its name servers.", func(s *status) int64 { return oneIf(s.Hidden) }},
		{"disk_stuck", "1 if this member's disk hangs.", func(s *status) int64 { return oneIf(s.Stuck != "") }},
		{"protected", "1 if this member refuses callers without credentials.", func(s *status) int64 { return oneIf(s.Protection == replicated.ProtectionOn) }},
		{"disk_short", "1 if this member is short of disk space.", func(s *status) int64 { return oneIf(s.Short) }},
		{"log_end_offset", "Physical offset at which this member's commit log ends.", func(s *status) int64 { return s.LogEnd }},
	}
}

// peerGauges returns the metrics that the leader exports for each member.
func peerGauges() []memberGauge[replicated.Peer] {
	return []memberGauge[replicated.Peer]{
		{"lag_bytes", "Bytes of the leader's log that a member lacks.", func(p *replicated.Peer) int64 { return p.Lag }},
		{"reachable", "1 if a member answers the leader.", func(p *replicated.Peer) int64 { return oneIf(p.Reachable) }},
	}
}

func countVoters(s *replicated.Status) (n int64) {
	for _, p := range s.Peers {
		n += oneIf(p.Voter)
	}
	return n
}

func oneIf(holds bool) int64 {
	if holds {
		return 1
	}
	return 0
}

func mendedDesc() *prometheus.Desc {
	return prometheus.NewDesc("rocketstore_member_mended_total", "Damaged places of the log and units of queues that this member has mended.", nil, nil)
}

func describeMember(descs chan<- *prometheus.Desc) {
	descs <- mendedDesc()
	for _, g := range ownGauges() {
		descs <- g.desc()
	}
	for _, g := range peerGauges() {
		descs <- g.desc("member")
	}
}

func collectMember(s replicated.Status, metrics chan<- prometheus.Metric) {
	for _, g := range ownGauges() {
		metrics <- prometheus.MustNewConstMetric(g.desc(), prometheus.GaugeValue, float64(g.value(&s)))
	}
	metrics <- prometheus.MustNewConstMetric(mendedDesc(), prometheus.CounterValue, float64(s.Mended))
	if s.Role != replicated.Leader {
		return
	}
	for _, g := range peerGauges() {
		for _, p := range s.Peers {
			metrics <- prometheus.MustNewConstMetric(g.desc("member"), prometheus.GaugeValue, float64(g.value(&p)), label(p.Addr))
		}
	}
}
