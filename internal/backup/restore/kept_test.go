package restore_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/ask"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// reopenWithBackup switches on the backup inside the store.
func (s *site) reopenWithBackup() *site {
	require.NoError(s.t, s.Close(s.ctx))
	b := backups.New(s.bucket, nil)
	s = open(s.t, s.dir, s.bucket, &rocketstore.Options{Backup: b})
	s.backup = b
	return s
}

func TestABackupThatIsSwitchedOnLateGetsTheKeptFiles(t *testing.T) {
	for _, inside := range []bool{false, true} {
		withSite(t, func(t *testing.T, s *site) {
			s.keep("abc")
			s.keep("de")
			if inside {
				s = s.reopenWithBackup()
				require.NoError(t, s.backup.Flush(s.ctx))
			} else {
				s.upload()
			}
			require.Empty(t, s.problems())
			restored := s.restore(backup.Point{})
			require.Empty(t, restored.result.Warnings)
			require.Equal(t, "abcde", restored.letters())
			restored.keep("f")
			require.Equal(t, "abcdef", restored.letters())
		})
	}
}

func TestAKeptFileIsReadAndStoredOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.upload()
		names := s.objects()
		require.Len(t, s.bucket.Names("file/"), 1)
		s.upload()
		require.Equal(t, names, s.objects(), "an idle store needs no new state")

		// An uploader that read the file again would store these bytes.
		file := s.keptFiles()[0]
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, file.Name()), []byte(strings.Repeat("x", int(file.Size()))), 0o600))
		s.put("d")
		s.upload()
		s = s.reopenWithBackup()
		for _, letter := range "ef" {
			s.put(string(letter))
			require.NoError(t, s.backup.Flush(s.ctx))
		}
		require.Len(t, s.bucket.Names("file/"), 1)
		require.Equal(t, "abcdef", s.restore(backup.Point{}).letters())
	})
}

func TestAKeptFileWithTheNumberOfAnEarlierOneIsStored(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.upload()
		earlier := s.keptFiles()[0]
		s.trim(3)
		require.NoError(t, s.churn())
		require.Empty(t, s.keptFiles())
		require.NoError(t, s.Close(s.ctx))
		s = open(t, s.dir, s.bucket, nil)
		s.keep("def")
		require.Equal(t, earlier.Name(), s.keptFiles()[0].Name())
		require.Equal(t, earlier.Size(), s.keptFiles()[0].Size())
		s.upload()
		require.Equal(t, "def", s.restore(backup.Point{}).letters())
	})
}

func TestPruneKeepsTheKeptFilesOfEachMomentWithinTheAge(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s = s.reopenWithBackup()
		var moments []time.Time
		for n := range int64(8) {
			time.Sleep(time.Minute)
			require.NoError(t, s.turnOver(n))
			time.Sleep(time.Minute) // the pass waits for the upload
			moments = append(moments, time.Now())
		}
		files := len(s.bucket.Names("file/"))
		s.prune(5*time.Minute, false)
		require.Less(t, len(s.bucket.Names("file/")), files)
		require.Empty(t, s.problems())
		for n := int64(5); n < 8; n++ {
			restored := s.restore(backup.Point{Until: moments[n]})
			require.Len(t, restored.letters(), 5)
			restored.requireTurned(n + 1)
		}
	})
}

func TestVerifyAndRestoreNoticeALostKeptFile(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.upload()
		object := s.bucket.Names("file/")[0]
		for _, broken := range []*site{s.damaged(object), s.without(object)} {
			require.Contains(t, broken.problems(), object)
			require.ErrorContains(t, broken.refusal(backup.Point{}), s.keptFiles()[0].Name())
		}
		s = s.without(object)
		s.upload()
		require.Equal(t, "abc", s.restore(backup.Point{}).letters())
	})
}

func TestVerifyNoticesAKeptFileThatWasPutBack(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		require.NoError(t, s.Close(s.ctx))
		name := s.keptFiles()[0].Name()
		good, err := os.ReadFile(filepath.Join(s.dir, name))
		require.NoError(t, err)
		bad := slices.Clone(good)
		bad[100] ^= 1
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), bad, 0o600))
		require.NoError(t, s.backup.Upload(s.ctx, s.dir))
		problems := func(s *site) string {
			v, err := s.backup.Verify(s.ctx, history.VerifyOptions{Store: os.DirFS(s.dir)})
			require.NoError(t, err)
			return strings.Join(v.Problems, "\n")
		}
		require.Empty(t, problems(s))

		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), good, 0o600))
		require.NoError(t, s.backup.Upload(s.ctx, s.dir))
		require.Contains(t, problems(s), name+": the store has other bytes there")
		require.NotContains(t, problems(s.without(s.bucket.Names("file/")[0])), "other bytes", "a lost object is reported once")
	})
}

func TestAKeptFileThatTheStoreHasLostIsReportedByTheRestore(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		require.NoError(t, os.Remove(filepath.Join(s.dir, s.keptFiles()[0].Name())))
		s.upload()
		res, err := s.backup.Restore(s.ctx, newPath(t), backup.Point{}, nil)
		require.NoError(t, err)
		require.Contains(t, strings.Join(res.Warnings, "\n"), "the file is missing")
	})
}

func TestPassesBeforeEachRequestOfAnUploaderLoseNothing(t *testing.T) {
	for step, reached := 1, true; reached; step++ {
		withSite(t, func(t *testing.T, s *site) {
			passes := int64(0)
			turn := func() {
				for range 3 {
					require.NoError(t, s.turnOver(passes))
					passes++
				}
			}
			turn()
			requests := 0
			s.bucket.SetHook(func(context.Context, buckettest.Op, string) error {
				requests++
				if requests == step {
					turn()
				}
				return nil
			})
			s.upload()
			s.bucket.SetHook(nil)
			reached = requests >= step
			s.restore(backup.Point{}).requireTurned(3)
			s.upload()
			s.restore(backup.Point{}).requireTurned(passes)
		})
	}
}

// passUploaded makes a pass that leaves no gap in the backup, and returns a time after the next state.
func (s *site) passUploaded() time.Time {
	_, end := s.Bounds()
	require.NoError(s.t, s.putJunk())
	for _, at := s.Bounds(); at%segmentSize > segmentSize/2; _, at = s.Bounds() { // the deletion must not end a segment after the upload
		_, err := s.Put(s.ctx, &message.Message{Topic: "Junk"})
		require.NoError(s.t, err)
	}
	s.upload()
	require.NoError(s.t, s.dropJunk())
	start, _ := s.Bounds()
	require.GreaterOrEqual(s.t, start, end)
	return s.upload()
}

// owing keeps the timers and jobs a, b and c, and then ends all but each c. It returns moments before and after their end.
func (s *site) owing() (allOpen, justEnded, afterPass time.Time) {
	s.put("abc")
	require.Equal(s.t, "abc", s.work("", time.Hour))
	s.remind("a", time.Hour)
	cancelled := s.remind("b", 3*time.Hour)
	s.remind("c", 3*time.Hour)
	allOpen = s.passUploaded()
	time.Sleep(time.Hour + time.Minute)
	require.NoError(s.t, s.CancelTimer(s.ctx, cancelled))
	require.Len(s.t, s.work("ab", time.Hour), 3)
	time.Sleep(time.Minute)
	justEnded = s.upload()
	return allOpen, justEnded, s.passUploaded()
}

func TestEachMomentHasItsKeptTimersAndJobsOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		began := time.Now()
		allOpen, justEnded, afterPass := s.owing()
		time.Sleep(4 * time.Hour)
		for _, since := range []time.Time{{}, began, allOpen.Add(-time.Second), justEnded} {
			for _, until := range []time.Time{allOpen, justEnded, afterPass} {
				if since.Equal(justEnded) && !until.Equal(afterPass) {
					continue
				}
				timers, jobs := []string{"a", "c"}, []string{"c"}
				if until.Equal(allOpen) {
					timers, jobs = []string{"a", "b", "c"}, []string{"a", "b", "c"}
				}
				restored := s.restore(backup.Point{Since: since, Until: until})
				for range 2 {
					time.Sleep(time.Minute)
					require.ElementsMatch(t, timers, restored.reminders(), "from %v to %v", since, until)
					require.Equal(t, "abc", restored.letters())
					require.ElementsMatch(t, jobs, strings.Split(restored.work("", time.Second), ""), "from %v to %v", since, until)
					require.NoError(t, restored.churn())
				}
			}
		}
	})
}

func TestARestoreWithALaterStartRevivesNoKeptTimer(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		cancelled := s.remind("a", time.Hour)
		s.passUploaded()
		require.NoError(t, s.CancelTimer(s.ctx, cancelled))
		since := s.put(long)
		s.upload()
		require.NotEmpty(t, s.keptFiles())
		restored := s.restore(backup.Point{Since: since})
		require.Contains(t, strings.Join(restored.result.Warnings, "\n"), "the kept files are left out")
		time.Sleep(2 * time.Hour)
		require.Empty(t, restored.reminders())
	})
}

func TestAnEarlierStartInsideASegmentHidesNoKeptRecord(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		began := time.Now()
		s.put("abcdef")
		require.NoError(s.t, s.putJunk())
		s.uploadInPacksOf(segmentSize / 4)
		require.NoError(t, s.dropJunk())
		s.uploadInPacksOf(segmentSize / 4)
		s = s.without(s.bucket.Names("log/")[0]) // as after pruning
		require.Equal(t, "abcdef", s.lettersInBucket())
		restored := s.restore(backup.Point{Since: began})
		require.EqualValues(t, segmentSize, restored.result.LogStart)
		require.Equal(t, "abcdef", restored.letters())
		restored.keep("g")
		require.Equal(t, "abcdefg", restored.letters())
	})
}

func TestAMomentBeforeTheFirstStateHasTheKeptRecords(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		moment := s.put("d")
		s.put("ef")
		s.upload()
		require.Equal(t, "abcd", s.restore(backup.Point{Until: moment}).letters())
	})
}

func TestAMomentBeforeAStateWithAnUnfinishedPassHasNoLaterKeptRecord(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		moment := s.put("d")
		s.put("ef")
		require.NoError(t, s.putJunk())
		segments := filepath.Join(s.dir, layout.CommitLog)
		before, _ := s.copyDir("copy", func(string) {})
		require.NoError(t, s.dropJunk())
		require.NoError(t, s.Close(s.ctx))
		names, err := filepath.Glob(filepath.Join(before, layout.CommitLog, "0*"))
		require.NoError(t, err)
		for _, name := range names { // as if the pass had yet to delete them
			if err := os.Link(name, filepath.Join(segments, filepath.Base(name))); !errors.Is(err, fs.ErrExist) {
				require.NoError(t, err)
			}
		}
		require.NoError(t, s.backup.Upload(s.ctx, s.dir))
		restored := s.restore(backup.Point{Until: moment})
		for r, err := range restored.Query(s.ctx, rocketstore.QueryRequest{Topic: "Orders", Key: "f"}) {
			require.Fail(t, "a key finds a message from after the moment", "%d, %v", r.QueueOffset, err)
		}
		restored.keep("g")
		q, _ := restored.Queue("Orders", 0)
		require.EqualValues(t, 5, q.Max)
		require.Equal(t, "abcdg", restored.letters())
	})
}

func TestAContinuedRestoreDropsTheKeptFilesOfAnotherMoment(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.upload()
		files := memfs.New()
		require.NoError(t, files.MkdirAll(layout.CommitLog, 0o700))
		for _, name := range []string{s.keptFiles()[0].Name(), kept.Name(99), layout.KeptList} {
			require.NoError(t, safefile.Replace(files, name, []byte(strings.Repeat("x", 9000)), 0o600))
		}
		listing, err := history.List(s.ctx, s.bucket, nil)
		require.NoError(t, err)
		_, err = restore.Into(s.ctx, listing, files, restore.Point{}, restore.Options{})
		require.NoError(t, err)
		left, err := safefile.Exists(files, kept.Name(99))
		require.NoError(t, err)
		require.False(t, left)
		require.Equal(t, "abc", open(t, "", s.bucket, &rocketstore.Options{FS: files}).letters())
	})
}

func TestAnEmptyVolumeStartsWithTheKeptFiles(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.upload()
		o := &rocketstore.Options{Backup: backup.New(s.bucket, &backup.Options{RestoreIfEmpty: true}), LogDirs: []string{t.TempDir(), t.TempDir()}}
		require.Equal(t, "abc", open(t, newPath(t), s.bucket, o).letters())
	})
}

func TestReadingAKeptFileInTheOrderOfTheLogFetchesEachPartOnce(t *testing.T) {
	s := open(t, newPath(t), buckettest.New(), &rocketstore.Options{SegmentSize: 10 << 20, IndexSlots: 16, IndexEntries: 256})
	for n := range 60 {
		m := order("a")
		m.QueueID, m.Body = int32(n%3), bytes.Repeat([]byte{long[n%3]}, 150<<10)
		_, err := s.Put(s.ctx, m)
		require.NoError(t, err)
	}
	for range 50 {
		_, err := s.Put(s.ctx, &message.Message{Topic: "Junk", Body: make([]byte, 1<<20)})
		require.NoError(t, err)
	}
	require.NoError(t, s.dropJunk())
	require.NoError(t, s.backup.Upload(s.ctx, s.dir))
	require.Len(t, s.bucket.Names("file/"), 3)
	s.bucket.Reset()
	require.Equal(t, strings.Repeat("abc", 20), s.lettersInBucket())
	require.Less(t, s.bucket.Counts().Gets, 10)
}

// lettersInBucket reads the orders without a restore.
func (s *site) lettersInBucket() (letters string) {
	listing, err := history.List(s.ctx, s.bucket, nil)
	require.NoError(s.t, err)
	h, err := listing.ChooseAt(s.ctx, "", history.Latest)
	require.NoError(s.t, err)
	log, err := ask.Open(s.ctx, h)
	require.NoError(s.t, err)
	d, err := read.Open(log)
	require.NoError(s.t, err)
	var firsts []byte
	for r, err := range d.Narrow(&pushdown.Query{Topic: pushdown.Named("Orders")}).Log(s.ctx, read.LogRange{}, finding.Ignore) {
		require.NoError(s.t, err)
		firsts = append(firsts, r.Body[0])
	}
	return string(firsts)
}

func (s *site) uploadInPacksOf(size int64) {
	time.Sleep(time.Second)
	require.NoError(s.t, s.Checkpoint(s.ctx))
	d, err := backups.OpenDir(s.dir, nil, "")
	require.NoError(s.t, err)
	u := upload.New(d, upload.Options{Bucket: s.bucket, FullSize: size})
	defer u.Detach()
	require.NoError(s.t, u.EndSingle(s.ctx, u.Flush(s.ctx)))
}
