package tune

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Setting is a value for one field of rocketstore.Options. The zero value stands for the defaults.
type Setting struct {
	Field string `json:"setting,omitempty"`
	Value string `json:"value,omitempty"` // in Go
	Price string `json:"price,omitempty"` // what the user must know before taking it

	apply      func(*rocketstore.Options)
	conf       string // the line that both brokers honour, if there is one
	javaRemark string // what comes close in RocketMQ
}

func (s Setting) String() string {
	if s.Field == "" {
		return "defaults"
	}
	return s.Field + ": " + s.Value
}

// policy returns the setting for the goal's durability, which is the user's choice and never a candidate.
// The advice names SyncGroup too, because RocketMQ does not wait for the disk by default.
func (g Goal) policy() Setting {
	if g.Sync == rocketstore.SyncGroup {
		return Setting{Field: "Sync", Value: "rocketstore.SyncGroup", conf: "flushDiskType=SYNC_FLUSH", Price: "a put waits for the disk"}
	}
	return Setting{
		Field: "Sync", Value: "rocketstore.SyncInterval", conf: "flushDiskType=ASYNC_FLUSH",
		Price: "a power cut loses the puts since the last sync",
	}
}

// candidates returns the settings to try. None loses more in a crash than the defaults do. That rules out a longer
// FlushEvery, and Staged under SyncInterval.
func (g Goal) candidates() []Setting {
	sparse := Setting{
		Field: "Sparse", Value: "true", Price: "blocks are reserved only just before they are written",
		apply: func(o *rocketstore.Options) { o.Sparse = true },
	}
	if g.Sync == rocketstore.SyncInterval {
		return []Setting{sparse, {
			Field: "Write", Value: "mappedfile.Pwrite", javaRemark: "; 5.5.0 has writeWithoutMmap",
			apply: func(o *rocketstore.Options) { o.Write = mappedfile.Pwrite },
		}, {
			Field: "FlushEvery", Value: "100 * time.Millisecond", conf: "flushIntervalCommitLog=100", Price: "five times as many syncs",
			apply: func(o *rocketstore.Options) { o.FlushEvery = 100 * time.Millisecond },
		}}
	}
	all := []Setting{sparse, {
		Field: "Write", Value: "mappedfile.Staged", Price: "a killed process may lose puts that do not wait for the disk",
		apply: func(o *rocketstore.Options) { o.Write = mappedfile.Staged },
	}}
	if g.Writers == 1 {
		all = append(all, Setting{
			Field: "SyncTimeout", Value: "rocketstore.NoTimeout", Price: "needs context.Background(); a put blocks as long as the disk hangs",
			apply: func(o *rocketstore.Options) { o.SyncTimeout = rocketstore.NoTimeout },
		})
	}
	return all
}

// options returns what is measured for a setting.
func (g Goal) options(s Setting) rocketstore.Options {
	o := rocketstore.Options{Sync: g.Sync}
	if s.apply != nil {
		s.apply(&o)
	}
	return o
}

// Apply holds settings as text to paste.
type Apply struct {
	Options  string `json:"options"`      // a rocketstore.Options literal
	Broker   string `json:"brokerConf"`   // lines of broker.conf for storectl broker
	RocketMQ string `json:"rocketmqConf"` // the same for RocketMQ
}

func (g Goal) texts(advised Setting) Apply {
	var literal, ours, java strings.Builder
	for _, s := range []Setting{g.policy(), advised} {
		if s.Field == "" {
			continue
		}
		conf := s.conf + "\n"
		if s.Price != "" {
			fmt.Fprintf(&literal, "\t// %s\n", s.Price)
			conf = "# " + s.Price + "\n" + conf
		}
		fmt.Fprintf(&literal, "\t%v,\n", s)
		if s.conf == "" {
			fmt.Fprintf(&ours, "# %s has no key; a program sets it in broker.Options.Store\n", s.Field)
			fmt.Fprintf(&java, "# %s has no equivalent%s\n", s.Field, s.javaRemark)
			continue
		}
		ours.WriteString(conf)
		java.WriteString(conf)
	}
	return Apply{
		Options:  "rocketstore.Options{\n" + literal.String() + "}\n",
		Broker:   "# broker.conf for storectl broker\n" + ours.String(),
		RocketMQ: "# broker.conf for RocketMQ 4.9.7 and 5.3.3; all figures were measured on rocketstore\n" + java.String(),
	}
}
