package reserved

import (
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

// closed holds the part of the table that clients may not set. Most names are ruled out by their first byte; see BenchmarkRules.
var closed = indexTable()

type index struct {
	names [Group + 1][256][]entry
	flags []entry
}

type entry struct {
	name   string
	prefix bool
	flag   message.SysFlag
	setter Setter
}

func indexTable() *index {
	x := new(index)
	for _, row := range Table {
		if row.Setter == Client {
			continue
		}
		for _, name := range row.Names {
			name, prefix := strings.CutSuffix(name, "*")
			list := &x.names[row.Kind][name[0]]
			*list = append(*list, entry{name: name, prefix: prefix, setter: row.Setter})
		}
		for _, f := range row.Flags {
			x.flags = append(x.flags, entry{flag: f, setter: row.Setter})
		}
	}
	return x
}

// May reports whether s may set a name. Anyone may set a name that is not reserved.
func (s Setter) May(k Kind, name string) bool {
	if name == "" {
		return true
	}
	for _, e := range closed.names[k][name[0]] {
		inFamily := e.prefix && strings.HasPrefix(name, e.name)
		if inFamily || name == e.name {
			return s >= e.setter
		}
	}
	return true
}

// Forbidden returns those of some flags that s may not set.
func (s Setter) Forbidden(f message.SysFlag) (forbidden message.SysFlag) {
	if f == 0 { // as in most puts
		return 0
	}
	for i := range closed.flags {
		if e := &closed.flags[i]; f.Has(e.flag) && s < e.setter {
			forbidden |= e.flag
		}
	}
	return forbidden
}

// Keep returns p without the properties that s may not set. It allocates only if there are any.
func (s Setter) Keep(p message.Properties) message.Properties {
	var kept []byte
	copied := 0 // kept covers p[:copied]
	for from, to := 0, 0; from < len(p); from = to {
		if to = from + strings.IndexByte(string(p[from:]), 2) + 1; to == from {
			to = len(p)
		}
		item := string(p[from:to])
		for _, e := range closed.names[Property][item[0]] {
			if n := len(e.name); n < len(item) && item[n] == 1 && item[:n] == e.name && s < e.setter {
				kept, copied = append(kept, p[copied:from]...), to
			}
		}
	}
	if copied == 0 {
		return p
	}
	return message.Properties(kept) + p[copied:]
}

// ForRetry returns p without the properties that concern only the record that had them.
func ForRetry(p message.Properties) message.Properties {
	return p.Delete(Owner).Delete(Rank).Delete(InOrder).Delete(StandIn).Delete(LastError).Delete(Died).Delete(FirstLetter)
}

// WithoutJob returns p for a message that is a new job, although it may be a copy of another.
func WithoutJob(p message.Properties) message.Properties {
	return p.Delete(JobID).Delete(JobOriginal).Delete(JobName)
}
