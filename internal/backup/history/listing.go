package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// Object is a listed object of a backup.
type Object struct {
	pack.Name
	Size int64 // bytes
}

// Pack is an object that holds a range of the log.
type Pack = Object

// place identifies a log up to a physical offset.
type place struct {
	offset int64
	sum    pack.Sum
}

func (o Object) start() place { return place{o.From, o.Before} }
func (o Object) end() place   { return place{o.To, o.After} }

// Listing holds all objects of a bucket.
type Listing struct {
	Bucket bucket.Bucket
	Keys   *pack.Keys
	// The objects are sorted by their end, and then by their time.
	Packs, States, Files []Object
	// Foreign names the objects that no backup has written.
	Foreign []string
	// Locked holds the objects whose key is missing, sorted like the others. Only [ListReadable] allows any.
	Locked []Object

	claims   []bucket.Object // they belong to the uploaders, and hold nothing to restore
	archived map[string]bool // the names that the bucket has listed as frozen
	doubt    error
	reader
}

// maxListings limits the listings of a bucket that keeps changing.
const maxListings = 5

// List lists a whole bucket, and fetches no object. An incomplete listing is an error, and so is a missing key.
func List(ctx context.Context, b bucket.Bucket, keys *pack.Keys) (*Listing, error) {
	l, err := list(ctx, b, keys)
	if err == nil && len(l.Locked) > 0 {
		return nil, fmt.Errorf("list the backup: %w", KeyError(l.Locked))
	}
	return l, err
}

func list(ctx context.Context, b bucket.Bucket, keys *pack.Keys) (*Listing, error) {
	// An uploader may merge tail packs between two pages, so that a listing has neither them nor the new pack.
	var before []int64
	for n := 1; ; n++ {
		l, err := listOnce(ctx, b, keys)
		if err != nil {
			return nil, fmt.Errorf("list the backup: %w", err)
		}
		breaks := l.breaks()
		if len(breaks) == 0 || slices.Equal(breaks, before) || n == maxListings {
			return l, nil
		}
		before = breaks
	}
}

func listOnce(ctx context.Context, b bucket.Bucket, keys *pack.Keys) (*Listing, error) {
	l := &Listing{Bucket: b, Keys: keys, archived: map[string]bool{}}
	l.unreadable = map[pack.Name]error{}
	ctx = bucket.OnFrozen(ctx, func(name string) { l.archived[name] = true })
	for o, err := range b.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		switch name, err := keys.ParseName(o.Name); {
		case o.Name == bucket.OldClaim: // an uploader of v0.5.0 may still use it
		case bucket.IsClaim(o.Name):
			l.claims = append(l.claims, o)
		case errors.Is(err, pack.ErrName):
			l.Foreign = append(l.Foreign, o.Name)
		case err != nil && keys != nil && name.KeyID != "":
			l.Locked = append(l.Locked, Object{name, o.Size})
		case err != nil:
			return nil, err
		case name.IsPack():
			l.Packs = append(l.Packs, Object{name, o.Size})
		case name.Kind == pack.State:
			l.States = append(l.States, Object{name, o.Size})
		default:
			l.Files = append(l.Files, Object{name, o.Size})
		}
	}
	for _, list := range []*[]Object{&l.Packs, &l.States, &l.Files, &l.Locked} {
		slices.SortFunc(*list, byEnd)
		*list = slices.Compact(*list) // pages may overlap
	}
	slices.Sort(l.Foreign)
	return l, nil
}

func byEnd(a, b Object) int {
	return cmp.Or(cmp.Compare(a.To, b.To), byTime(a, b), bytes.Compare(a.Hash[:], b.Hash[:]))
}

func byTime(a, b Object) int { return cmp.Compare(a.Time, b.Time) }

func newestTime(objects []Object) (ms int64) {
	for _, o := range objects {
		ms = max(ms, o.Time)
	}
	return ms
}

// breaks returns the offsets at which the packs seem to break off.
func (l *Listing) breaks() (at []int64) {
	var from int64 // the log is needed up to here
	if n := len(l.States); n > 0 {
		from = l.States[n-1].To
	}
	for i, p := range slices.Backward(l.Packs) {
		if p.To < from {
			at = append(at, p.To)
		}
		if p.From < from || i == len(l.Packs)-1 {
			from = p.From
		}
	}
	stateBeforePacks := len(l.States) > 0 && l.States[0].To <= from
	if from > 0 && (len(l.Packs) == 0 || stateBeforePacks) {
		at = append(at, from)
	}
	return at
}

// endingIn returns the sorted objects that end after one physical offset, and not after another.
func endingIn(sorted []Object, after, upTo int64) []Object {
	return sorted[firstAfter(sorted, after):firstAfter(sorted, max(after, upTo))]
}

// firstAfter returns the index of the first object that ends after a physical offset.
func firstAfter(sorted []Object, offset int64) int {
	i, _ := slices.BinarySearchFunc(sorted, offset, func(o Object, offset int64) int { return cmp.Or(cmp.Compare(o.To, offset), -1) })
	return i
}

// TimeText formats a time in ms as the flags accept it.
func TimeText(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }
