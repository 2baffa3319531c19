package help

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commonFlags lists the flags that the help of a verb shows first, in this order. A flag that means something else than in
// sharedFlags, such as --to for a directory, belongs here or in ownFlags.
var commonFlags = map[string]string{
	"check":   "all max",
	"diff":    "topic key since until export details max",
	"plan":    "on-damage",
	"queues":  "topic queue ext",
	"report":  "output",
	"serve":   "listen",
	"stat":    "topic since until",
	"top":     "by number topic since until group",
	"tx":      "open topic key group limit table redo",
	"cat":     "topic key since until text where body format limit count",
	"get":     "topic key id offset queue queue-offset time body format limit",
	"pending": "kind group topic key body format limit",
	"tail":    "follow number topic where body format",
	"trace":   "namesrv key since topic limit",
	"why":     "group topic key id",

	"tx export":     "half dry-run",
	"backup":        "follow",
	"backup prune":  "older-than dry-run",
	"backup verify": "store",
	"carve":         "export topic damaged body",
	"convert":       "to dialect",
	"export":        "topic key since until where state format body",
	"follow":        "until-caught-up max-age http",
	"import":        "namesrv rate keep-going cursor",
	"resend":        "group namesrv in-place dry-run to-group to-topic topic key",
	"restore":       "until to since history",
	"snapshot":      "to share",

	"erase":   "topic key keys-from where yes",
	"expire":  "older-than max-bytes dry-run",
	"rebuild": "to topic queue",
	"recover": "on-damage count",
	"repair":  "accept-loss dry-run list undo finish force",
	"swap":    "from dry-run",

	"bench":   "case body writers sync repeat each html",
	"broker":  "store name namesrv config set print http",
	"consume": "topic namesrv group from count format",
	"demo":    "dialect",
	"dev":     "topic port set",
	"namesrv": "config set print http",
	"put":     "topic body key tag header queue",
	"send":    "topic namesrv key tag file count",

	"group delete":  "group namesrv dry-run",
	"group list":    "namesrv",
	"group pause":   "group namesrv",
	"group rate":    "group per-second namesrv",
	"group redrive": "group topic namesrv dry-run",
	"group reset":   "group topic to namesrv dry-run",
	"group resume":  "group namesrv",
	"group status":  "group topic namesrv",

	"pending cancel":   "kind group topic key id dry-run all namesrv",
	"pending commit":   "kind group topic key id dry-run all namesrv",
	"pending retry":    "kind group topic key id dry-run all namesrv",
	"pending rollback": "kind group topic key id dry-run all namesrv",

	"members add":      "peers",
	"members recover":  "new-group plain peers self",
	"members remove":   "peers",
	"members status":   "peers",
	"members transfer": "peers",
}

// ownFlags lists the rarer flags that concern the verb's own work. They follow the common ones.
var ownFlags = map[string]string{
	"check":   "cursor",
	"cat":     "behind messages cursor",
	"get":     "scan",
	"tail":    "messages cursor",
	"why":     "now scan",
	"backup":  "new-history backup-interval backup-keep",
	"carve":   "max-record",
	"convert": "uncommitted broker-name",
	"export":  "removed cursor append",
	"follow":  "cut-back start-over",
	"import":  "group queues any-queue delayed stream",
	"resend":  "rate keep-going cursor",
	"expire":  "force all-topics queues ignore-uploads",
	"plan":    "start-anew undelete",
	"recover": "start-anew undelete",
	"rebuild": "from until",
	"bench":   "queues keys write segment-size prealloc pages iodepth all list for ramp interval csv p99 rate consumers like workload save-workload quiet",
	"namesrv": "home broker-timeout scan-every",
	"send":    "header queue delay trace group rate from-line quiet",
}

// sharedFlags lists the groups of the flags that mean the same in all verbs, in the order of the help.
var sharedFlags = []struct{ title, names string }{
	{"Select messages", "topic queue key keys-from id tag property text where selector transaction since until stuck-at " +
		"from to from-queue-offset to-queue-offset limit"},
	{"Show and decode messages", "body format column charset proto proto-type"},
	{"Listen", "bind port broker-port advertise grpc tls-config"},
	{"Replicate", "peers self election-timeout"},
	{"Connect", "namesrv broker timeout access-key secret-key tls-trust ha-addr ha-secret-file ha-tls-dir"},
	{"Start, stop and watch", "start-time grace http log-level log-format report-every lag-every"},
	{"Reach a backup", "backup backup-interval backup-keep history new-history restore-if-empty backup-key-file " +
		"s3-endpoint s3-region s3-access-key s3-secret-key s3-credentials-file s3-instance-role s3-virtual-host " +
		"s3-sse s3-kms-key s3-storage-class"},
	{"Find the store's files", "commitlog tiered max-unpacked"},
	{"Store format", "dialect delay-levels segment-size queue-segment-size index-slots index-entries " +
		"state-segment-size redo-segment-size max-message-size"},
	{"Global flags", "json help"},
}

// flagGroup is a heading in the help, with its flags.
type flagGroup struct {
	title string
	flags *pflag.FlagSet
}

// groupFlags puts each visible flag of a verb into the first group that names it. A last group takes the flags that none names.
func groupFlags(verb *cobra.Command) (groups []flagGroup) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.AddFlagSet(verb.LocalFlags())
	all.AddFlagSet(verb.InheritedFlags())
	placed := map[string]bool{}
	add := func(title, names string) {
		set := pflag.NewFlagSet(title, pflag.ContinueOnError)
		set.SortFlags = false
		for name := range strings.FieldsSeq(names) {
			f := all.Lookup(name)
			if f != nil && !placed[name] {
				placed[name] = true
				set.AddFlag(f)
			}
		}
		if set.HasAvailableFlags() {
			groups = append(groups, flagGroup{title, set})
		}
	}
	name := strings.TrimPrefix(verb.CommandPath(), "storectl ")
	add("Common flags", commonFlags[name])
	add("More flags", ownFlags[name])
	for _, g := range sharedFlags {
		add(g.title, g.names)
	}
	var rest []string
	all.VisitAll(func(f *pflag.Flag) { rest = append(rest, f.Name) })
	add("Flags without a group", strings.Join(rest, " "))
	return groups
}
