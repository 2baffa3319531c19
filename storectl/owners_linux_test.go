package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// site is a folder with volumes that belong to a broker's account. Without root, that account is the test's own, and
// each lost+found is merely unreadable.
type site struct {
	t        *testing.T
	dir      string
	uid, gid int
	sudo     bool // verbs run as the test's account
}

// newSite creates the volumes "store", with a golden store and a volume for each of its folders, and "empty".
func newSite(t *testing.T, store string, sudo bool) *site {
	dir, err := os.MkdirTemp("/tmp", "rocketstore-test-") // another account must reach it
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	s := &site{t, dir, os.Geteuid(), os.Getegid(), sudo}
	if s.uid == 0 {
		s.uid, s.gid = 3000, 3001
	}
	require.NoError(t, os.CopyFS(filepath.Join(dir, "store"), os.DirFS(golden.Unpack(t, store))))
	volumes := strings.Fields("empty store store/commitlog store/consumequeue store/index store/config parts/commitlog parts/index")
	for _, v := range volumes {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, v), 0o750))
	}
	s.walk(func(name string, _ *syscall.Stat_t) { require.NoError(t, os.Lchown(name, s.uid, s.gid)) })
	for _, v := range volumes {
		require.NoError(t, os.Mkdir(filepath.Join(dir, v, "lost+found"), 0))
	}
	require.NoError(t, os.Chmod(dir, 0o777))
	return s
}

// walk visits everything below the folder, except for the lost+found of volumes. Those must be as they were.
func (s *site) walk(visit func(name string, info *syscall.Stat_t)) (volumes int) {
	require.NoError(s.t, filepath.WalkDir(s.dir, func(name string, _ fs.DirEntry, err error) error {
		var info syscall.Stat_t
		require.NoError(s.t, syscall.Lstat(name, &info))
		if info.Mode == syscall.S_IFDIR {
			entries, _ := os.ReadDir(name)
			require.Empty(s.t, entries)
			require.EqualValues(s.t, os.Geteuid(), info.Uid)
			volumes++
			return fs.SkipDir
		}
		if name != s.dir {
			visit(name, &info)
		}
		return err
	}))
	return volumes
}

func (s *site) requireOwned() {
	require.Equal(s.t, 8, s.walk(func(name string, info *syscall.Stat_t) {
		require.Equal(s.t, []int{s.uid, s.gid}, []int{int(info.Uid), int(info.Gid)}, name)
	}))
}

// start runs a verb. With the prefix "owner " it never runs under sudo.
func (s *site) start(args string) *process {
	s.t.Log(args)
	args, asOwner := strings.CutPrefix(args, "owner ")
	p := newProcess(s.t, s.dir, args)
	if os.Geteuid() == 0 && (asOwner || !s.sudo) {
		p.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
	}
	return p.start()
}

func TestVerbsWorkOnVolumesAndLeaveTheFilesToTheOwner(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const clean, damaged = "rocketmq-4.9.7/clean", "rocketmq-4.9.7/abort-badcrc"
	lines, err := os.ReadFile(exportOf(t, golden.Unpack(t, clean)))
	require.NoError(t, err)
	follow := strings.Replace(serverArgs(t)["follow"], "store", "parts --until-caught-up", 1)
	for name, c := range map[string]struct{ store, verbs string }{
		"read": {clean, "check store; identify store; stat store; top store; queues store; index store; tx store; plan store; " +
			"diff store store; report store -o -; repair store --list"},
		"recover":  {damaged, "recover store --on-damage skip; owner put store --topic T"},
		"repair":   {damaged, "repair store skip; owner repair store --undo; repair store cut; owner repair store --undo"},
		"swap":     {clean, "rebuild store --to empty; rebuild store --to new; diff empty new; swap store --from empty; owner check store"},
		"put":      {clean, "put store --topic New; expire store --max-bytes 1 --force --queues; put empty --topic T --commitlog log" + tinySizes},
		"snapshot": {clean, "snapshot store --to new; owner check new; repair store cut 0; convert new --to other"},
		"convert":  {clean, "convert store --to new; put empty/a/b --topic T" + tinySizes + "; put parts --topic T" + tinySizes},
		"import":   {clean, "import empty lines --segment-size 262144 --index-slots 20 --index-entries 4000; " + follow},
		"tx":       {"rocketmq-3.1.4/mid-transaction", "tx export --half store new" + tinySizes},
	} {
		for _, sudo := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " sudo=", sudo), func(t *testing.T) {
				s := newSite(t, c.store, sudo)
				require.NoError(t, os.WriteFile(filepath.Join(s.dir, "lines"), lines, 0o600))
				require.NoError(t, os.Chown(filepath.Join(s.dir, "lines"), s.uid, s.gid))
				for args := range strings.SplitSeq(c.verbs, "; ") {
					require.NotContains(t, s.start(args).ends(statusOf(args)), "/lost+found")
					s.requireOwned()
				}
			})
		}
	}
}

func TestARejectedPutLeavesAVolumeEmpty(t *testing.T) {
	t.Parallel()
	s := newSite(t, "rocketmq-4.9.7/clean", false)
	s.start("put empty --topic T --max-message-size 200 --body " + strings.Repeat("x", 300) + tinySizes).ends(cli.StatusTrouble)
	require.NoDirExists(t, filepath.Join(s.dir, "empty", "config"))
	s.requireOwned()
}

func TestBrokersWorkOnVolumesAndLeaveTheFilesToTheOwner(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, sudo := range []bool{false, true} {
		s := newSite(t, "rocketmq-4.9.7/clean", sudo)
		single := s.start("broker --store parts --port 0" + tinyBroker)
		single.await("broker on")
		require.NotContains(t, single.signal(syscall.SIGTERM).ends(cli.StatusFine), "lost+found")
		s.requireOwned()

		group := newTestMembers(t, 3)
		var running []*process
		for i, dir := range []string{"parts", "empty", "store/third"} {
			running = append(running, s.start("broker --election-timeout 250ms --store "+dir+" --peers "+peersOf(group...)+" --self "+group[i].addr+tinyBroker))
		}
		retryUntil(t, func() (bool, string) {
			status, out, problems := call(t, "members", "status", "--peers", peersOf(group...))
			return status == cli.StatusFine, out + problems + running[0].output.String()
		})
		for _, p := range running {
			p.signal(syscall.SIGTERM).ends(cli.StatusFine)
		}
		s.requireOwned()
		s.start("members recover parts --new-group").ends(cli.StatusFine)
		s.requireOwned()
	}
}
