package derive

import (
	"path"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Positions is what the store wrote into its marker at the last clean stop or checkpoint.
type Positions struct {
	LogEnd      int64       // where the log ended
	LastRecord  int64       // physical offset of the last record, -1 none
	Fingerprint uint64      // GapsFingerprint, xored with Fingerprint after a clean stop
	Dispatched  int64       // log and all derived structures were durable up to here
	RedoEnd     int64       // index after the last durable redo unit, or 0 if unknown
	Units       int64       // the sum of the queue offsets that the queues had reached at Dispatched, or 0 if unknown
	Saved       time.Time   // modification time of the marker; zero if unknown
	SameBoot    bool        // the system has not restarted since, so there was no power cut
	Index       *index.Mark // the durable part of the last index file, or nil
}

// PositionsOf decodes the positions in a store's marker. It returns nil for nil.
func PositionsOf(fsys mappedfile.FS, stop *config.CleanStop) *Positions {
	if stop == nil {
		return nil
	}
	h := &Positions{
		LogEnd: stop.LogEnd, LastRecord: stop.LastRecord, Fingerprint: stop.Fingerprint, Dispatched: stop.Dispatched, RedoEnd: stop.RedoEnd, Units: stop.Units,
		SameBoot: stop.Boot != "" && stop.Boot == mappedfile.BootID(fsys), Saved: markerTime(fsys),
	}
	if m := stop.Index; m != nil {
		if head, err := index.DecodeHeader(m.Header); err == nil {
			h.Index = &index.Mark{File: m.File, Header: head, Sum: m.Sum, State: m.State}
		}
	}
	return h
}

// markerTime returns the modification time of the store's marker, or zero.
func markerTime(fsys mappedfile.FS) time.Time {
	entries, _ := fsys.ReadDir(path.Dir(config.MarkerFile)) // the marker itself was readable, and is enough
	for _, e := range entries {
		if info, err := e.Info(); err == nil && e.Name() == path.Base(config.MarkerFile) {
			return info.ModTime()
		}
	}
	return time.Time{}
}

// StopOf encodes positions for the store's marker. gaps is the fingerprint of the log's gaps, which h does not include yet.
func StopOf(fsys mappedfile.FS, h *Positions, gaps uint64, settled *int64) *config.CleanStop {
	stop := &config.CleanStop{
		LogEnd: h.LogEnd, LastRecord: h.LastRecord, Fingerprint: h.Fingerprint ^ gaps, Dispatched: h.Dispatched, RedoEnd: h.RedoEnd, Units: h.Units,
		Boot: mappedfile.BootID(fsys), Settled: settled,
	}
	if x := h.Index; x != nil {
		stop.Index = &config.IndexMark{File: x.File, Header: x.Header.AppendTo(nil), Sum: x.Sum, State: x.State}
	}
	return stop
}

// IndexMark returns the state of the last index file for the store's marker, or nil.
func IndexMark(x *index.Index) (*index.Mark, error) {
	if x == nil {
		return nil, nil
	}
	// A mark of an empty file spares recovery a search of the whole log for keys.
	if files := x.Files(); len(files) > 0 {
		if last := files[len(files)-1]; last.Damaged == nil && last.Header.Keys() == 0 {
			return &index.Mark{File: last.Name, Header: last.Header}, nil
		}
	}
	return x.Mark()
}
