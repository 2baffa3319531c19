package namesrv

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// operation answers one kind of request. An error is answered with SystemError and its text.
type operation struct {
	run      func(s *Server, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error)
	required []string // the header fields that answer checks before run
}

// operations lists the requests that a name server answers, by code.
var operations = map[int32]operation{
	remoting.RegisterBroker:          {run: (*Server).registerBroker},
	remoting.UnregisterBroker:        {run: (*Server).unregisterBroker},
	remoting.BrokerHeartbeat:         {run: (*Server).brokerHeartbeat, required: []string{"brokerAddr"}},
	remoting.QueryDataVersion:        {run: (*Server).queryDataVersion},
	remoting.GetRouteByTopic:         {run: (*Server).getRoute, required: []string{"topic"}},
	remoting.GetClusterInfo:          {run: (*Server).getCluster},
	remoting.GetBrokerMemberGroup:    {run: (*Server).getMemberGroup, required: []string{"clusterName", "brokerName"}},
	remoting.GetAllTopics:            {run: (*Server).listTopics},
	remoting.GetTopicsByCluster:      {run: (*Server).listTopics, required: []string{"cluster"}},
	remoting.GetSystemTopics:         {run: (*Server).listTopics},
	remoting.GetUnitTopics:           {run: (*Server).listTopics},
	remoting.GetUnitSubTopics:        {run: (*Server).listTopics},
	remoting.GetUnitSubNotUnitTopics: {run: (*Server).listTopics},
	remoting.RegisterTopic:           {run: (*Server).registerTopic},
	remoting.DeleteTopicInNameServer: {run: (*Server).deleteTopic, required: []string{"topic"}},
	remoting.WipeWritePermission:     {run: (*Server).setWritePermission, required: []string{"brokerName"}},
	remoting.AddWritePermission:      {run: (*Server).setWritePermission, required: []string{"brokerName"}},
	remoting.PutKVConfig:             {run: (*Server).putKV},
	remoting.GetKVConfig:             {run: (*Server).getKV, required: []string{"namespace", "key"}},
	remoting.DeleteKVConfig:          {run: (*Server).deleteKV, required: []string{"namespace", "key"}},
	remoting.GetKVList:               {run: (*Server).listKV, required: []string{"namespace"}},
	remoting.UpdateNameServerConfig:  {run: (*Server).updateConfig},
	remoting.GetNameServerConfig:     {run: (*Server).getConfig},
}

// handle answers one request, and logs a refusal. A lookup that finds nothing is not refused.
func (s *Server) handle(_ context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
	resp := s.answer(c, req)
	if resp != nil && resp.Code != remoting.Success && resp.Code != remoting.TopicNotExist && resp.Code != remoting.QueryNotFound {
		c.LogRefusal(req, resp)
	}
	return resp
}

func (s *Server) answer(c *remoting.Conn, req *remoting.Command) *remoting.Command {
	op, known := operations[req.Code]
	s.figures.requests.Add(req.Code, known)
	if !known {
		return remoting.NotSupported(req)
	}
	f := req.Fields.Reader()
	f.Require(op.required...)
	if err := f.Err(); err != nil {
		return req.Refuse(remoting.SystemError, "%v", err)
	}
	resp, err := op.run(s, c, req)
	if err != nil {
		return req.Refuse(remoting.SystemError, "%v", err)
	}
	return resp
}

// readIdentity reads the fields that all requests of a broker share. It copies them, so that the tables do not keep the
// request's header, which may be as long as a frame.
func readIdentity(f *remoting.FieldReader) identity {
	text := func(name string) string { return strings.Clone(f.Text(name)) }
	return identity{cluster: text("clusterName"), name: text("brokerName"), addr: text("brokerAddr"), id: f.Int64("brokerId")}
}

func (who *identity) check() error {
	return errors.Join(checkName("clusterName", who.cluster), checkName("brokerName", who.name), checkAddr("brokerAddr", who.addr))
}

var errChecksum = errors.New("crc32 not match")

// registerBroker records a broker and its topics.
func (s *Server) registerBroker(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	r, err := s.readReport(c, req)
	if err != nil {
		return nil, err
	}
	c.SignIn(share.At(c.RemoteAddrPort()))
	done := s.tables.register(s.opts.now(), r)
	switch {
	case done.ignored:
		s.opts.Logger.Warn("registration of a deposed broker ignored", "broker", r.name, "id", r.id, "addr", r.addr)
	case done.first:
		s.report(brokerRegistered, r.identity)
	}
	if done.rival != "" {
		s.opts.Logger.Warn("two brokers have the same name and id, and clients find only the one that registered last: give one of them another brokerName or brokerId",
			"broker", r.name, "id", r.id, "addr", r.addr, "other", done.rival)
	}
	resp := req.Reply(remoting.Success)
	if done.masterAddr != "" {
		resp.Fields = remoting.Fields{remoting.String("masterAddr", done.masterAddr), remoting.String("haServerAddr", done.haAddr)}
	}
	if req.Fields.Get(route.FieldOnlyNew) != "" && !done.ignored && !done.incomplete {
		resp.Fields = append(resp.Fields, remoting.Bool(route.FieldHasAll, true))
	}
	if order := s.kv.list(orderNamespace); len(order) > 0 {
		resp.Body = route.AppendTable(nil, order)
	}
	return resp, nil
}

// readReport decodes and checks a registration.
func (s *Server) readReport(c *remoting.Conn, req *remoting.Command) (*report, error) {
	f := req.Fields.Reader()
	r := &report{identity: readIdentity(f), haAddr: strings.Clone(f.Text("haServerAddr")), conn: c, zone: strings.Clone(req.Fields.Get("__ZONE_NAME"))}
	checksum := f.OptInt32("bodyCrc32", 0)
	r.onlyNew = f.OptBool(route.FieldOnlyNew)
	r.deletesMissing = s.current().deleteMissingTopics
	r.timeout = millis(f.OptInt64("heartbeatTimeoutMillis", 0))
	if f.OptBool("enableActingMaster") || req.Fields.Get("enableActingMaster") == "false" {
		r.acting = new(f.OptBool("enableActingMaster"))
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	for _, v := range [][2]string{{"haServerAddr", r.haAddr}, {"__ZONE_NAME", r.zone}} {
		if v[1] == "" {
			continue
		}
		if err := checkName(v[0], v[1]); err != nil {
			return nil, err
		}
	}
	if checksum != 0 && checksum != route.Checksum(req.Body) {
		return nil, errChecksum
	}
	select {
	case s.decoding <- struct{}{}:
	case <-c.Done(): // the frame of an evicted connection is no longer counted
		return nil, c.Err()
	}
	defer func() { <-s.decoding }()
	body, err := route.ParseRegistration(req.Body, route.RegistrationForm{
		Version: req.Version, Compressed: f.OptBool("compressed"), MaxBytes: s.opts.maxInflated,
	})
	if err != nil {
		return nil, err
	}
	r.body = body
	return r, checkTopics(body.Topics)
}

// unregisterBroker removes a broker from the routes.
func (s *Server) unregisterBroker(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	who := readIdentity(f)
	if err := f.Err(); err != nil {
		return nil, err
	}
	if s.tables.unregister(who) {
		s.report(brokerUnregistered, who)
	}
	return req.Reply(remoting.Success), nil
}

// brokerHeartbeat records that a broker is alive. The request is oneway.
func (s *Server) brokerHeartbeat(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	addr := req.Fields.Get("brokerAddr")
	s.tables.refresh(s.opts.now(), addr, c)
	return req.Reply(remoting.Success), nil
}

// queryDataVersion tells a broker whether its topics have changed since it registered them.
func (s *Server) queryDataVersion(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	who := readIdentity(f)
	if err := f.Err(); err != nil {
		return nil, err
	}
	v, err := route.ParseDataVersion(req.Body)
	if err != nil {
		return nil, err
	}
	stored, changed := s.tables.compare(s.opts.now(), who.addr, v, c)
	resp := req.Reply(remoting.Success, remoting.Bool("changed", changed))
	if stored != nil {
		resp.Body = stored.AppendJSON(nil, false)
	}
	return resp, nil
}

// formOf returns the JSON form that the client understands.
func formOf(req *remoting.Command) route.Form {
	return route.FormFor(req.Version, req.Fields.Get("acceptStandardJsonOnly") == "true")
}

// getRoute returns the brokers and queues of a topic.
func (s *Server) getRoute(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	topic := req.Fields.Get("topic")
	if !s.settled() {
		return req.Refuse(remoting.SystemError, "name server not ready"), nil
	}
	s.figures.routes.Add(1)
	r := s.tables.route(topic)
	if r == nil {
		s.figures.absent.Add(1)
		return req.Refuse(remoting.TopicNotExist, "No topic route info in name server for the topic: %s", topic), nil
	}
	if s.current().orderMessages {
		r.OrderConf = s.kv.list(orderNamespace)[topic]
	}
	return req.ReplyWith(r.AppendJSON(nil, formOf(req))), nil
}

// getCluster returns all clusters and their brokers.
func (s *Server) getCluster(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return req.ReplyWith(s.tables.cluster().AppendJSON(nil, formOf(req))), nil
}

// getMemberGroup returns the brokers that share a name.
func (s *Server) getMemberGroup(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	cluster, name := req.Fields.Get("clusterName"), req.Fields.Get("brokerName")
	d := s.tables.broker(cluster, name)
	if d == nil {
		d = &route.BrokerData{Cluster: words.ShortValue(cluster), BrokerName: words.ShortValue(name)}
	}
	return req.ReplyWith(route.AppendMemberGroup(nil, d, formOf(req))), nil
}

// Bits of a topic's system flag.
const (
	flagUnit    int32 = 1
	flagUnitSub int32 = 2
)

// listTopics returns all topics, those of a cluster, the system topics, or those with certain unit flags.
func (s *Server) listTopics(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var l route.TopicList
	switch req.Code {
	case remoting.GetAllTopics:
		l.Topics = s.tables.topicsWhere(func(route.QueueData) bool { return true })
	case remoting.GetTopicsByCluster:
		cluster := req.Fields.Get("cluster")
		l.Topics = s.tables.topicsOf(cluster)
	case remoting.GetSystemTopics:
		l = s.tables.systemTopics()
	case remoting.GetUnitTopics:
		l.Topics = s.tables.topicsWhere(func(q route.QueueData) bool { return q.SysFlag&flagUnit != 0 })
	case remoting.GetUnitSubTopics:
		l.Topics = s.tables.topicsWhere(func(q route.QueueData) bool { return q.SysFlag&flagUnitSub != 0 })
	case remoting.GetUnitSubNotUnitTopics:
		l.Topics = s.tables.topicsWhere(func(q route.QueueData) bool { return q.SysFlag&(flagUnit|flagUnitSub) == flagUnitSub })
	}
	return req.ReplyWith(l.AppendJSON(nil)), nil
}

// registerTopic adds the queues of a topic to the routes.
func (s *Server) registerTopic(_ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic := f.Text("topic")
	if err := errors.Join(f.Err(), checkName("topic", topic)); err != nil {
		return nil, err
	}
	if len(req.Body) > 0 {
		r, err := route.ParseTopic(req.Body)
		if err != nil {
			return nil, err
		}
		for i := range r.Queues {
			if err := checkQueues(topic, r.Queues[i].ReadQueueNums, r.Queues[i].WriteQueueNums); err != nil {
				return nil, err
			}
		}
		s.tables.addTopic(topic, slices.Clip(r.Queues))
	}
	return req.Reply(remoting.Success), nil
}

// deleteTopic removes a topic from the routes.
func (s *Server) deleteTopic(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	topic, cluster := req.Fields.Get("topic"), req.Fields.Get("clusterName")
	s.tables.deleteTopic(topic, cluster)
	s.audit(c, "topic deleted", "topic", topic, "cluster", cluster)
	return req.Reply(remoting.Success), nil
}

// setWritePermission takes the write permission from all queues of a broker, or gives it back.
func (s *Server) setWritePermission(c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	name := req.Fields.Get("brokerName")
	field, change := "wipeTopicCount", func(perm int32) int32 { return perm &^ route.PermWrite }
	if req.Code == remoting.AddWritePermission {
		field, change = "addTopicCount", func(int32) int32 { return route.PermRead | route.PermWrite }
	}
	topics := s.tables.setPerm(name, change)
	s.audit(c, "write permission changed", "broker", name, "code", req.Code, "topics", topics)
	return req.Reply(remoting.Success, remoting.Int(field, int64(topics))), nil
}

// audit logs an administrator's change.
func (s *Server) audit(c *remoting.Conn, what string, args ...any) {
	s.opts.Logger.Info(what, append(args, "peer", c.RemoteAddr())...)
}
