package route

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// MasterID is the broker id of a master. All other ids are slaves.
const MasterID = 0

// Bits of a permission.
const (
	PermInherit int32 = 1
	PermWrite   int32 = 2
	PermRead    int32 = 4
)

// QueueData is the number of queues that one broker has for a topic.
type QueueData struct {
	BrokerName                                   string
	ReadQueueNums, WriteQueueNums, Perm, SysFlag int32
}

func (q QueueData) appendJSON(b []byte, f Form) []byte {
	o := fastjson.OpenObject(b)
	o.Text("brokerName", q.BrokerName)
	o.Int("perm", int64(q.Perm))
	o.Int("readQueueNums", int64(q.ReadQueueNums))
	if f.BareKeys {
		o.Int("topicSynFlag", int64(q.SysFlag))
	}
	o.Int("topicSysFlag", int64(q.SysFlag))
	o.Int("writeQueueNums", int64(q.WriteQueueNums))
	return o.Close()
}

func readQueueData(r *fastjson.Reader) (q QueueData) {
	r.Into(fastjson.Members{
		"brokerName":     &q.BrokerName,
		"readQueueNums":  &q.ReadQueueNums,
		"writeQueueNums": &q.WriteQueueNums,
		"perm":           &q.Perm,
		"topicSysFlag":   &q.SysFlag,
		"topicSynFlag":   &q.SysFlag,
	})
	return q
}

// BrokerData holds the addresses of the brokers with one name.
type BrokerData struct {
	Cluster, BrokerName string
	// Addrs are the addresses, host:port, by broker id.
	Addrs map[int64]string
	// ActingMaster is enableActingMaster of 5.x, nil if it was not sent.
	ActingMaster *bool
	// Zone is zoneName of 5.x.
	Zone string
}

// Clone returns a copy that shares nothing.
func (d *BrokerData) Clone() BrokerData {
	c := *d
	c.Addrs = maps.Clone(d.Addrs)
	return c
}

// SelectAddr returns the address of the master, or of the lowest id if there is no master, or "".
func (d *BrokerData) SelectAddr() string {
	if len(d.Addrs) == 0 {
		return ""
	}
	return d.Addrs[slices.Min(slices.Collect(maps.Keys(d.Addrs)))]
}

func appendAddrs(b []byte, addrs map[int64]string, f Form) []byte {
	o := fastjson.OpenObject(b)
	for _, id := range slices.Sorted(maps.Keys(addrs)) {
		o.Comma()
		o.B = fastjson.AppendString(fastjson.AppendIntKey(o.B, id, f.BareKeys), addrs[id])
	}
	return o.Close()
}

func readAddrs(r *fastjson.Reader) map[int64]string {
	addrs := map[int64]string{}
	r.Object(func(key string) {
		id, err := strconv.ParseInt(key, 10, 64)
		if err != nil {
			r.Fail(err)
			return
		}
		addrs[id] = r.Clone()
	})
	return addrs
}

func (d *BrokerData) appendJSON(b []byte, f Form) []byte {
	o := fastjson.OpenObject(b)
	o.B = appendAddrs(o.Key("brokerAddrs"), d.Addrs, f)
	o.Text("brokerName", d.BrokerName)
	if d.Cluster != "" {
		o.Text("cluster", d.Cluster)
	}
	if d.ActingMaster != nil {
		o.Bool("enableActingMaster", *d.ActingMaster)
	}
	if d.Zone != "" {
		o.Text("zoneName", d.Zone)
	}
	return o.Close()
}

func readBrokerData(r *fastjson.Reader) (d BrokerData) {
	r.Into(fastjson.Members{
		"cluster":     &d.Cluster,
		"brokerName":  &d.BrokerName,
		"brokerAddrs": func() { d.Addrs = readAddrs(r) },
		"enableActingMaster": func() {
			if !r.Null() {
				d.ActingMaster = new(r.Bool())
			}
		},
		"zoneName": &d.Zone,
	})
	return d
}

// Topic is the route of one topic (TopicRouteData).
type Topic struct {
	// OrderConf is "broker:count;…" if the topic is ordered over all brokers, otherwise "".
	OrderConf     string
	Queues        []QueueData
	Brokers       []BrokerData
	FilterServers map[string][]string // by broker address
}

// AppendJSON appends the route.
func (t *Topic) AppendJSON(b []byte, f Form) []byte {
	o := fastjson.OpenObject(b)
	o.B = fastjson.AppendArray(o.Key("brokerDatas"), t.Brokers, func(b []byte, d BrokerData) []byte { return d.appendJSON(b, f) })
	o.B = AppendMap(o.Key("filterServerTable"), t.FilterServers, appendTexts)
	if t.OrderConf != "" {
		o.Text("orderTopicConf", t.OrderConf)
	}
	o.B = fastjson.AppendArray(o.Key("queueDatas"), t.Queues, func(b []byte, q QueueData) []byte { return q.appendJSON(b, f) })
	return o.Close()
}

// ParseTopic reads a route. An error matches fastjson.ErrSyntax.
func ParseTopic(b []byte) (*Topic, error) {
	r, t := fastjson.NewReader(string(b)), &Topic{}
	r.Into(fastjson.Members{
		"orderTopicConf": &t.OrderConf,
		"queueDatas":     func() { r.Array(func() { t.Queues = append(t.Queues, readQueueData(r)) }) },
		"brokerDatas":    func() { r.Array(func() { t.Brokers = append(t.Brokers, readBrokerData(r)) }) },
		"filterServerTable": func() {
			t.FilterServers = map[string][]string{}
			r.Object(func(addr string) { t.FilterServers[strings.Clone(addr)] = readTexts(r) })
		},
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	return t, nil
}

// Cluster holds all brokers and clusters (ClusterInfo).
type Cluster struct {
	Brokers  map[string]BrokerData // by broker name
	Clusters map[string][]string   // broker names by cluster
}

// AppendJSON appends the cluster.
func (c *Cluster) AppendJSON(b []byte, f Form) []byte {
	o := fastjson.OpenObject(b)
	o.B = AppendMap(o.Key("brokerAddrTable"), c.Brokers, func(b []byte, d BrokerData) []byte { return d.appendJSON(b, f) })
	o.B = AppendMap(o.Key("clusterAddrTable"), c.Clusters, appendTexts)
	return o.Close()
}

// ParseCluster reads a cluster. An error matches fastjson.ErrSyntax.
func ParseCluster(b []byte) (*Cluster, error) {
	r, c := fastjson.NewReader(string(b)), &Cluster{Brokers: map[string]BrokerData{}, Clusters: map[string][]string{}}
	r.Into(fastjson.Members{
		"brokerAddrTable":  func() { r.Object(func(name string) { c.Brokers[strings.Clone(name)] = readBrokerData(r) }) },
		"clusterAddrTable": func() { r.Object(func(name string) { c.Clusters[strings.Clone(name)] = readTexts(r) }) },
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	return c, nil
}

// AppendMemberGroup appends the answer to GET_BROKER_MEMBER_GROUP: the brokers with one name.
func AppendMemberGroup(b []byte, d *BrokerData, f Form) []byte {
	o := fastjson.OpenObject(b)
	group := fastjson.OpenObject(o.Key("brokerMemberGroup"))
	group.B = appendAddrs(group.Key("brokerAddrs"), d.Addrs, f)
	group.Text("brokerName", d.BrokerName)
	group.Text("cluster", d.Cluster)
	o.B = group.Close()
	return o.Close()
}

// TopicList is a list of names.
type TopicList struct {
	Topics []string
	// BrokerAddr is the address of any broker, in the list of system topics; otherwise "".
	BrokerAddr string
}

// AppendJSON appends the list.
func (l *TopicList) AppendJSON(b []byte) []byte {
	o := fastjson.OpenObject(b)
	if l.BrokerAddr != "" {
		o.Text("brokerAddr", l.BrokerAddr)
	}
	o.B = appendTexts(o.Key("topicList"), l.Topics)
	return o.Close()
}

// AppendTable appends a KVTable.
func AppendTable(b []byte, table map[string]string) []byte {
	o := fastjson.OpenObject(b)
	o.B = AppendMap(o.Key("table"), table, fastjson.AppendString)
	return o.Close()
}

// ParseTable reads a KVTable. An error matches fastjson.ErrSyntax.
func ParseTable(b []byte) (map[string]string, error) {
	r, table := fastjson.NewReader(string(b)), map[string]string{}
	r.Member("table", func() {
		r.Object(func(name string) { table[strings.Clone(name)] = r.Clone() })
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	return table, nil
}
