package derive

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// The sample of the first and of the last segment ends after this many records or bytes.
const (
	sampleRecords = 1000
	sampleBytes   = 8 << 20
)

// sampleLog examines the first records of the first segment, and of the last one that has any.
func (e *evidence) sampleLog(fsys mappedfile.FS) error {
	files, err := segmentFiles(fsys, CommitLogDir)
	if err != nil {
		return err
	}
	for len(files) > 2 && !beginsWithRecord(fsys, files[len(files)-1]) { // a broker creates segments ahead
		files = files[:len(files)-1]
	}
	if len(files) > 2 {
		files = []Segment{files[0], files[len(files)-1]}
	}
	for _, f := range files {
		n := 0
		err := scanSegment(fsys, f, f.Start, func(r *commitlog.Record) bool {
			e.addRecord(r)
			n++
			return n < sampleRecords && r.PhysicalOffset-f.Start+int64(r.Size) < sampleBytes
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// searchLog examines the records of transactions in the whole log. It ends at the first half message.
func (e *evidence) searchLog(fsys mappedfile.FS) error {
	files, err := segmentFiles(fsys, CommitLogDir)
	for i := 0; i < len(files) && err == nil && !e.halves; i++ {
		err = scanSegment(fsys, files[i], files[i].Start, func(r *commitlog.Record) bool {
			firstPrepared := e.prepared == "" && r.SysFlag.Transaction() == message.FlagPrepared
			if r.Magic == commitlog.MagicV2 || string(r.Topic) == names.HalfTopic || firstPrepared {
				e.addRecord(r)
			}
			return !e.halves
		})
	}
	return err
}

// scanSegment visits the records of a segment from a physical offset on, up to the first damage.
// It checks no body, because the evidence is elsewhere.
func scanSegment(fsys mappedfile.FS, sf Segment, from int64, visit func(*commitlog.Record) bool) (err error) {
	f, err := fsys.OpenFile(sf.File, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	s := commitlog.NewScanner(sf.File, sf.Start, f, sf.Length)
	s.CheckCRC = false
	for s.SeekTo(from); s.Next(); {
		if !visit(s.Record()) {
			break
		}
	}
	return nil
}

// addRecord records what a record shows about its writer.
func (e *evidence) addRecord(r *commitlog.Record) {
	has := func(property string) bool { return message.Lookup(r.Properties, property) != nil }
	at := func(line, format string) sign { return sign{line, fmt.Sprintf(format, r.PhysicalOffset)} }
	switch {
	case e.records.line == line53:
	case r.Magic == commitlog.MagicV2:
		e.records = at(line53, "record of version 2 at %d")
	case e.records.line == line49:
	case has(message.PropertyCluster):
		e.records = at(line49, "record at %d has UNIQ_KEY or CLUSTER")
	case r.BornHost.Is6() || r.StoreHost.Is6():
		e.records = at(line49, "record at %d has an IPv6 host")
	case e.client.line == "" && has(message.PropertyUniqueKey):
		e.client = at(line49, "record at %d has UNIQ_KEY or CLUSTER")
	}
	ended := bytes.HasSuffix(r.Properties, []byte{2})
	if e.region.line == "" && ended && has(property.Region) && has(property.TraceSwitch) {
		e.region = at(line53, "record at %d has MSG_REGION and TRACE_ON")
	}
	if ended && r.BornHost != r.StoreHost && r.BornHost.Port != 0 {
		e.ended++
	} else if len(r.Properties) > 0 && !ended {
		e.others++
	}
	if string(r.Topic) == names.HalfTopic {
		e.halves = true
	} else if e.prepared == "" && r.SysFlag.Transaction() == message.FlagPrepared {
		e.prepared = at(line31, "the record at %d is a prepared message").why
	}
}
