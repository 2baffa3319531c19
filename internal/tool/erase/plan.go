package erase

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

var (
	// ErrDLedger reports the store of a DLedger member. Members compare their bytes, and cut the log where they differ.
	ErrDLedger = errors.New("the store belongs to a member of a DLedger group")
	// ErrNothing reports that there is neither [Options.Match] nor an interrupted run.
	ErrNothing = errors.New("there is no interrupted erase to finish")
)

// Options select the messages.
type Options struct {
	// Match sees each message of the log once, unless its body is blank. Nil only finishes an interrupted run.
	Match func(*commitlog.Record) bool
	// Probe is the same condition, for messages outside the log and for those with changed fields. Default: Match.
	Probe func(*commitlog.Record) bool
	// Unjudged, if set, returns how often Match and Probe had no answer so far. See, if set with it, receives each
	// message that is not erased yet.
	Unjudged func() int64
	See      func(*commitlog.Record)
	// IDs are the ids that Match looks for. If a batch of 5.x has one, Probe also sees its messages under that id.
	IDs map[string]bool
	// Terms are texts that Match looks for; see [Terms]. They select damaged bytes if no valid record keeps them.
	Terms []string
	// InWords says that Match also finds Terms inside longer words. A message that stays then keeps a term that way too.
	InWords bool
	// Bodies decodes the bodies that stay, to find Terms in them. It may be nil.
	Bodies *body.Decoder
	// Dir is the path of the store, if it has one. It helps to name snapshots.
	Dir string
	// Tiered names the folder of tiered storage, if it is outside. Default: that of an interrupted run.
	Tiered string
	// Progress, if set, receives the bytes that one pass over the files has done.
	Progress func(done, total int64)
}

// Plan is an erasure that has not changed anything yet. It is not safe for concurrent use.
type Plan struct {
	Receipt
	ErasedBefore int64 // records that an earlier run has blanked

	fsys      mappedfile.FS
	outside   mappedfile.FS // the broker's folder in Options.Tiered, or nil
	opts      Options
	bodies    *body.Reader
	journal   *journal
	shelf     *kept.Shelf
	files     []*file
	folders   []string // those whose files may change
	keyHashes []string
	indexes   []*indexFile
	topics    map[string]bool
	compacted map[string]bool

	chosen, counted selection
	terms           []term
	termIndex       *termIndex
	hasScraps       bool
	clues           clues
	keysInUse       map[compactionKey]bool // by messages that stay
	erasedJobs      map[jobPlace]bool
	rekeys          map[int64][]rekey // by physical offset
	probe           record            // the argument of Probe, which would otherwise be allocated
}

// Prepare finds what must change. The caller keeps other writers out until it has applied or dropped the plan.
// Errors include [ErrDLedger] and [ErrNothing].
func Prepare(ctx context.Context, fsys mappedfile.FS, o Options) (_ *Plan, err error) {
	if err := checkStore(fsys); err != nil {
		return nil, err
	}
	if o.Probe == nil {
		o.Probe = o.Match
	}
	p := &Plan{fsys: fsys, opts: o, topics: map[string]bool{}, compacted: map[string]bool{}, rekeys: map[int64][]rekey{}}
	p.bodies, p.clues.valid = o.Bodies.NewReader(), map[clue]bool{}
	p.Receipt = Receipt{Records: []Copy{}, Files: []string{}, Unreachable: []Place{}, Leftovers: []Leftover{}}
	if p.journal, p.Resumed, err = loadJournal(fsys); err != nil {
		return nil, err
	}
	if o.Match == nil && !p.Resumed {
		return nil, ErrNothing
	}
	p.erasedJobs = map[jobPlace]bool{}
	for _, id := range p.journal.Messages {
		p.chosen.add(id)
		p.erasedJobs[jobPlace{id.Topic, id.Queue, id.QueueOffset}] = true
	}
	p.opts.Tiered = cmp.Or(o.Tiered, p.journal.Tiered)
	if p.opts.Tiered != "" {
		p.journal.Tiered, _ = filepath.Abs(p.opts.Tiered) // without it, the next run asks for the folder
	}
	err = finding.RunSteps(ctx, p.readTopics, p.listFiles, p.findKept, p.listTiered, p.choose, p.findCopies, p.dropCommonClues, p.planChanges, p.planIndex)
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.reportOtherStores()
	return p, nil
}

func checkStore(fsys mappedfile.FS) error {
	modes, err := derive.IdentifyModes(fsys)
	if err != nil {
		return err
	}
	if modes.DLedger != "" {
		return ErrDLedger
	}
	if dirs := derive.UnfinishedRepairs(fsys); len(dirs) > 0 {
		return remedy.Errorf("%s: a repair is not finished: first run %v", dirs[0], remedy.FinishOrUndo())
	}
	return nil
}

func (p *Plan) readTopics(context.Context) error {
	folders, err := p.fsys.ReadDir(recovery.QueueDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range folders {
		p.topics[e.Name()] = true
	}
	var table config.Topics
	_, _ = config.Load(p.fsys, &table) // the folders have the same names, unless queues are in RocksDB
	for name := range table.Table.All() {
		p.topics[name] = true
	}
	topics, err := compacted.Topics(p.fsys)
	for _, topic := range topics {
		p.compacted[topic] = true
	}
	return err
}

// findCopies lists the pieces that hold chosen messages. It starts again if a copy may lead to further copies.
func (p *Plan) findCopies(ctx context.Context) error {
	for known := -1; known != len(p.chosen.all); {
		known, p.keysInUse, p.terms = len(p.chosen.all), map[compactionKey]bool{}, nil
		for _, text := range p.opts.Terms {
			p.terms = append(p.terms, newTerm(text))
		}
		p.termIndex = newTermIndex(p.terms)
		for _, f := range p.files {
			f.chosen, f.remains = nil, nil
		}
		if err := p.walk(ctx, p.sortPiece); err != nil {
			return err
		}
	}
	return nil
}

// sortPiece decides whether a piece changes, stays, or needs a look at its content.
func (p *Plan) sortPiece(f *file, in *piece) {
	switch {
	case in.condition == scrap && !f.raw:
		p.reportBundle(f, in)
		p.trackLeftovers(f, in)
	case in.condition == sound && len(lastErrorOf(&in.rec)) > 0:
		f.remains = append(f.remains, in.span)
	case in.condition != scrap && isBookkeeping(&in.rec):
		p.trackLeftovers(f, in)
	case in.condition != scrap && p.holdsChosen(in):
		f.chosen = append(f.chosen, in.span)
	case in.condition != sound:
		f.remains = append(f.remains, in.span)
	default:
		p.trackLeftovers(f, in)
	}
}

func (p *Plan) holdsChosen(in *piece) (found bool) {
	if t := parseTrace(in); t != nil {
		chosen, _ := p.splitKeys(t)
		return len(chosen) > 0
	}
	eachMessage(&in.rec, func(m *record) {
		chosen := p.isChosen(in, m)
		if chosen || isErased(m) {
			p.addErasedJob(in, m)
		}
		if !chosen {
			key, ok := p.compactionKeyOf(&in.rec, keysOf)
			keyErased := ok && isErased(m) && hasBlankKeys(&in.rec)
			if ok && !keyErased {
				p.keysInUse[key] = true
			}
			return
		}
		found = true
		if p.hasScraps {
			p.clues.learn(m)
		}
		// A copy with another born time or id has copies and traces of its own.
		id := p.identify(in, m)
		if !p.chosen.find(id, func(known *identity) bool {
			sameID := id.Own == known.Own || id.Own == known.Batch
			return sameID && known.Born == id.Born
		}) {
			id.Found = id.Retry
			p.chosen.add(id)
		}
	})
	return found
}

// isErased reports whether an earlier run has blanked a message.
func isErased(m *record) bool { return isBlank(m.Body) || len(m.Body) == 0 && hasBlankKeys(m) }

// hasBlankKeys reports whether a message has keys, and they hold only fillers and what blanking leaves between them.
func hasBlankKeys(m *record) bool {
	keys := keysOf(m)
	return bytes.IndexByte(keys, filler) >= 0 && len(bytes.Trim(keys, string(filler)+" \x00\x01")) == 0
}

// compactionKey is the hash of a key in one queue of a compacted topic.
type compactionKey struct {
	topic, keys uint64
	queue       int32
}

func (p *Plan) compactionKeyOf(r *record, keys func(*record) []byte) (compactionKey, bool) {
	if !p.compacted[string(destination(r))] || keysOf(r) == nil {
		return compactionKey{}, false
	}
	topic, queue := p.homeOf(r)
	return compactionKey{xxhash.Sum64(topic), xxhash.Sum64(keys(r)), queue}, true
}

// keepsKey reports whether a record of a compacted topic must keep its key. Without it, an older message with that key
// would count again, or a message whose key is made of fillers would be replaced.
func (p *Plan) keepsKey(r *record) bool {
	before, ok := p.compactionKeyOf(r, keysOf)
	after, _ := p.compactionKeyOf(r, func(r *record) []byte {
		keys := bytes.Clone(keysOf(r))
		fill(keys, " ")
		return keys
	})
	return ok && (p.keysInUse[before] || p.keysInUse[after])
}

// planChanges tries each change in memory. The remains come last, because they depend on the terms that all others keep.
func (p *Plan) planChanges(ctx context.Context) error {
	for _, ofRemains := range []bool{false, true} {
		for _, f := range p.files {
			spans := f.remains
			if !ofRemains {
				spans, f.chosen = f.chosen, nil
			}
			if len(spans) == 0 {
				continue
			}
			err := p.view(f, func(c contents) error {
				for _, s := range spans {
					if in := s.read(c.b[s.at:][:s.size]); !ofRemains || p.chooseRemains(in) {
						p.planChange(f, in)
					} else {
						p.trackLeftovers(f, in)
					}
				}
				return ctx.Err()
			})
			if err != nil {
				return err
			}
		}
	}
	p.reportLeftovers()
	slices.SortStableFunc(p.Records, func(a, b Copy) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset)) })
	return nil
}

func (p *Plan) planChange(f *file, old *piece) {
	fresh, err := p.blanked(old)
	switch {
	case err != nil:
		p.cannotReach(f.name, fmt.Sprintf("offset %d: %v", old.at, err))
		return
	case bytes.Equal(old.raw, fresh.raw):
	case f.area == elsewhere:
		p.cannotReach(f.name, "it holds copies, but is not a file of the store: delete it")
	default:
		f.chosen = append(f.chosen, old.span)
		p.reportCopy(f, old)
		p.trackKeys(f, old, fresh)
	}
	if !isBookkeeping(&old.rec) {
		p.trackErased(old, fresh)
	}
	p.trackLeftovers(f, fresh)
	if p.keepsKey(&old.rec) {
		p.cannotReach(f.name, "a key stays, because other messages of the compacted topic depend on it: select by the key to erase them all")
	}
}

func (p *Plan) changedFiles() (files []*file) {
	for _, x := range p.indexes {
		files = append(files, &x.file)
	}
	// Old values lose their keys before new ones. Otherwise they would count again after an interruption.
	for _, ofCompaction := range []bool{true, false} {
		for _, f := range p.files {
			if len(f.chosen) > 0 && (f.area == inCompaction) == ofCompaction {
				files = append(files, f)
			}
		}
	}
	return files
}
