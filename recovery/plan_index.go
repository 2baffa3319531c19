package recovery

import (
	"slices"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// indexPlanner decides what the index and the transaction files need. Both follow the order of the log, so each is cut at
// one place, and the replay adds the rest.
type indexPlanner struct {
	*planning

	fits      map[index.Header]bool // see indexFits
	unindexed int64                 // first unindexed record before the walk, or -1
	proof     *index.Proof          // of the index file that resumes at the last checkpoint, or nil
}

// prepareWalk gives a new walk the index files and the redo log, which it compares with the records.
func (p *indexPlanner) prepareWalk() {
	if p.Index != nil {
		p.w.index = p.indexFiles()
	}
	if p.Tx != nil {
		p.w.redo = newRedoCheck(p.Tx.Redo, p.Log, p.d.Start, p.d.Gaps)
		p.w.redo.collect = !p.replay
	}
}

// lowerStart goes back as far as the replay needs to complete the index and the redo log.
func (p *indexPlanner) lowerStart(need *neededStart) {
	if from, why := p.indexNeeds(p.d.Start); from >= 0 {
		need.lower(from, why)
	}
	if why := p.redoNeeds(); why != "" {
		need.lower(p.d.LogStart, why)
	}
}

// planIndex decides which index files stay and where indexing resumes.
func (p *indexPlanner) planIndex() {
	p.d.indexFrom = p.d.LogEnd
	if p.Index != nil {
		files := p.indexFiles()
		p.d.indexKeep = p.indexKeeps(files)
		if p.proof != nil && p.d.indexKeep == len(files) {
			p.d.indexProof = p.proof
		}
	}
	from, why := p.indexNeeds(p.d.Start)
	if from < 0 {
		return
	}
	p.d.indexFrom = max(from, p.d.LogStart)
	if !p.Unclean && p.w.lastKeyed >= 0 {
		p.d.warn(Warning{Kind: kinds.IndexRebuilt, File: IndexDir, From: p.d.indexFrom, To: p.d.LogEnd, Text: "index rebuilt from the log: " + why})
	}
}

// indexNeeds returns the offset from which records must be indexed again, or -1, and the reason. The walk began at
// start.
func (p *indexPlanner) indexNeeds(start int64) (int64, string) {
	if p.Index == nil {
		return -1, ""
	}
	files := p.indexFiles()
	keep := p.indexKeeps(files)
	switch {
	case keep < len(files):
		from := p.d.LogStart // not the first file's begin: an earlier record without keys may have named that file
		if keep > 0 {
			from = files[keep-1].Header.EndOffset
		}
		for _, f := range files[keep:] {
			if f.Damaged != nil || !p.indexFits(f.Header) {
				from = p.d.LogStart // the header is unreliable
				break
			}
			from = min(from, f.Header.BeginOffset)
		}
		if p.markedEmpty(files, keep) {
			from = max(from, p.indexedUpTo(start))
		}
		return max(from, p.d.LogStart), "start of the index files that are rebuilt"
	case keep > 0:
		last := files[keep-1].Header
		// A full file may have lost its successor, with keys from before the walk. It may also have filled up between two
		// keys of one record.
		full := last.IndexCount >= files[keep-1].Entries
		mayLackSuccessor := full && last.EndOffset < start
		mayEndInRecord := full && p.Unclean && last.EndOffset == p.w.lastKeyed
		lacksWalkedKeys := last.EndOffset < p.w.lastKeyed
		if lacksWalkedKeys || mayLackSuccessor || mayEndInRecord {
			if p.proof != nil {
				return max(last.EndOffset, p.indexedUpTo(start)), "last record that the index holds"
			}
			return last.EndOffset, "last record that the index holds"
		}
	case p.w.last >= 0:
		return p.d.LogStart, "there is no index"
	}
	return -1, ""
}

// markedEmpty reports whether the marker says that the i-th index file was the last one and had no entries yet. Its header
// then held the end of the previous file, which must not be missing.
func (p *indexPlanner) markedEmpty(files []index.FileInfo, i int) bool {
	if !p.Unclean || p.Hint == nil || p.Hint.Index == nil || p.Hint.Index.File != files[i].Name {
		return false
	}
	h := p.Hint.Index.Header
	if i > 0 {
		return h.Keys() == 0 && h.EndOffset == files[i-1].Header.EndOffset
	}
	needsNoPredecessor := h.EndTimestamp == 0 || h.EndOffset < p.d.LogStart // it had none, or that has expired
	return h.Keys() == 0 && needsNoPredecessor
}

// indexedUpTo returns an offset, at most start, before which the index had all keys when the marker was saved.
func (p *indexPlanner) indexedUpTo(start int64) int64 {
	return min(start, p.checkpointed(), p.indexCut())
}

// indexKeeps returns how many of the oldest index files stay. A file must not point past the end of the log, and
// after an unclean stop the checkpoint must prove it whole.
func (p *indexPlanner) indexKeeps(files []index.FileInfo) int {
	keep := len(files)
	if p.Unclean && p.proof == nil {
		keep = p.indexSynced(files)
	}
	for i, f := range files[:keep] {
		reachesCut := f.Header.EndOffset >= p.indexCut()
		overlapsPrevious := i > 0 && f.Header.BeginOffset < files[i-1].Header.EndOffset
		if f.Damaged != nil || reachesCut || overlapsPrevious || !p.indexFits(f.Header) {
			return i
		}
	}
	return keep
}

// indexSynced returns how many index files the checkpoint covers. Its time is the end of the last of them. If retention has
// deleted that file and the clock has gone back, later files look older, so the marker's offset decides.
func (p *indexPlanner) indexSynced(files []index.FileInfo) int {
	n := index.Synced(files, p.Checkpoint.Index)
	if n == 0 || p.Hint == nil || files[n-1].Header.EndTimestamp == p.Checkpoint.Index {
		return n
	}
	for n > 0 && files[n-1].Header.EndOffset >= p.Hint.Dispatched {
		n--
	}
	return n
}

// proveIndex verifies, after an unclean stop, the part of an index file that the marker calls durable. If it matches,
// only later keys are indexed again. Earlier files must be full.
func (p *indexPlanner) proveIndex() (err error) {
	if p.Index == nil || !p.Unclean || p.Hint == nil || p.Hint.Index == nil {
		return nil
	}
	for _, f := range p.Index.Files() {
		if f.Name == p.Hint.Index.File {
			p.proof, err = p.Index.Prove(p.Hint.Index)
			return err
		}
		if f.Damaged != nil || f.Header.IndexCount < f.Entries {
			return nil
		}
	}
	return nil
}

// indexFiles returns the index files, cut back to the proven state if there is one.
func (p *indexPlanner) indexFiles() []index.FileInfo {
	files := p.Index.Files()
	if p.proof == nil {
		return files
	}
	i := slices.IndexFunc(files, func(f index.FileInfo) bool { return f.Name == p.proof.File })
	files[i].Header = p.proof.Header
	return files[:i+1]
}

// indexFits reports whether the log has the first and last record that a header names. Records outside the log are
// not checked. A mismatch means a damaged header or a file of another store.
func (p *indexPlanner) indexFits(h index.Header) bool {
	if fits, ok := p.fits[h]; ok {
		return fits
	}
	at := func(offset, storeTime int64) bool {
		if h.Keys() == 0 || offset < p.d.LogStart || offset >= p.w.end || inGap(p.d.Gaps, offset) {
			return true
		}
		r, err := p.Log.Peek(offset)
		return err == nil && r.StoreTimestamp == storeTime
	}
	p.fits[h] = at(h.BeginOffset, h.BeginTimestamp) && at(h.EndOffset, h.EndTimestamp)
	return p.fits[h]
}

// inGap reports whether a physical offset lies between two segments.
func inGap(gaps []Gap, offset int64) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return g.From <= offset && offset < g.To })
}

// minIndexSearch is the smallest budget, in bytes of the log, of the search for missing index files.
const minIndexSearch = 64 << 20

// findUnindexed finds the first record with keys before start that no index file covers; it proves a missing
// file. Normally few records lie between index files. The search reads at most max(VerifyBytes, minIndexSearch)
// bytes.
func (p *indexPlanner) findUnindexed(start int64) {
	if p.Index == nil {
		return
	}
	from, budget := p.d.LogStart, max(p.opts.VerifyBytes, minIndexSearch)
	for _, f := range p.indexFiles() {
		if f.Damaged != nil || f.Header.Keys() == 0 {
			return // it will be dropped
		}
		to := min(f.Header.BeginOffset, start)
		if p.unindexed = p.firstKeyed(from, min(to, from+budget)); p.unindexed >= 0 {
			return
		}
		budget = max(0, budget-max(0, to-from))
		if from = f.Header.EndOffset; from < p.d.LogStart {
			from = p.d.LogStart
		} else if r, v, err := p.Log.ReadCopy(from); err == nil {
			from += int64(r.Size)
			v.Release()
		}
	}
}

// firstKeyed returns the offset of the first record with keys in a range, or -1. A record must start at from. An unreadable
// record ends the search, because it proves no missing file.
func (p *indexPlanner) firstKeyed(from, to int64) int64 {
	reader := p.Log.NewReader(from)
	defer reader.Close()
	reader.TrustCRC = true
	found := int64(-1)
	_ = mappedfile.Guard(derive.CommitLogDir, func() error {
		for found < 0 && reader.Offset() < to {
			r, err := reader.Next()
			if r == nil || r.PhysicalOffset >= to {
				return err
			}
			if unique, keys := p.rules().Keys(r); len(unique)+len(keys) > 0 {
				found = r.PhysicalOffset
			}
		}
		return nil
	})
	return found
}

// indexCut returns the offset from which the index is invalid: the end of the log, skipped damage, or the first
// record with keys that no file covers.
func (p *indexPlanner) indexCut() int64 {
	end := p.w.end
	for _, h := range p.w.damaged {
		end = min(end, h.from)
	}
	for _, unindexed := range []int64{p.w.unindexed, p.unindexed} {
		if unindexed >= 0 {
			end = min(end, unindexed)
		}
	}
	return end
}
