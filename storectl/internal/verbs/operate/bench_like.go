package operate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// trafficFlags choose the traffic of a benchmark.
type trafficFlags struct {
	like, file, save string
	reading          stores.Reading
}

func (f *trafficFlags) addTrafficFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.like, "like", "", "imitate the traffic of this store; it is only read, and no content is taken")
	cmd.Flags().StringVar(&f.file, "workload", "", "take the traffic from this workload file")
	cmd.Flags().StringVar(&f.save, "save-workload", "", "write the workload to this new file for editing, and measure nothing")
	cmd.Flags().StringSliceVar(&f.reading.LogDirs, "commitlog", nil, "commit log directories outside the store of --like, separated by commas")
}

func (f *trafficFlags) checkTraffic(cmd *cobra.Command, dir string) error {
	for _, name := range []string{"like", "workload", "save-workload"} {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" {
			return fmt.Errorf("--%s is empty: give a path", name)
		}
	}
	storeDirs := append([]string{f.like, filepath.Join(f.like, "commitlog")}, f.reading.LogDirs...)
	switch _, err := os.Lstat(f.save); {
	case err == nil:
		return fmt.Errorf("--save-workload: %s exists: remove it or choose another name", f.save)
	case f.like != "" && f.file != "":
		return errors.New("--like and --workload both describe the traffic: give only one")
	case f.like == "" && len(f.reading.LogDirs) > 0:
		return errors.New("--commitlog names the log of the store to imitate: add --like STORE")
	case f.like != "" && f.save == "" && slices.ContainsFunc(storeDirs, func(root string) bool { return liesIn(dir, root) }):
		return fmt.Errorf("the benchmark writes to %s, which is in the store of --like: name another directory on that disk", dir)
	}
	return nil
}

// liesIn reports whether an existing directory is root or lies below it.
func liesIn(dir, root string) bool {
	paths := []string{root, dir}
	for i, path := range paths {
		absolute, err := filepath.Abs(path)
		if err == nil {
			paths[i], err = filepath.EvalSymlinks(absolute)
		}
		if err != nil {
			return false
		}
	}
	return resume.IsBelow(paths[1], paths[0])
}

// chooseWorkload reads the workload that the flags name, if any. It saves it, or gives it to the cases.
func (f *benchFlags) chooseWorkload(ctx context.Context, a *cli.App) error {
	if f.like == "" && f.file == "" && f.save == "" {
		return nil
	}
	p, notes, err := readWorkload(ctx, a, &f.trafficFlags)
	if err != nil {
		return err
	}
	for _, note := range append(notes, p.String()) {
		if a.JSON {
			a.RemarkJSON(map[string]string{"workload": note})
		} else {
			fmt.Fprintln(a.Err, "workload:", note)
		}
	}
	if f.save != "" {
		return p.Save(f.save)
	}
	f.options.Workload = p
	return nil
}

func readWorkload(ctx context.Context, a *cli.App, f *trafficFlags) (p *workload.Profile, notes []string, err error) {
	if f.like == "" {
		p, err = workload.Load(f.file)
		return p, nil, err
	}
	err = stores.WithDir(a, &f.reading, f.like, func(d *read.Dir) (err error) {
		if missing, ok := d.MissingLogOrFragment(ctx); ok {
			return fmt.Errorf("--like %s: %s", f.like, missing.Text)
		}
		if p, notes, err = workload.Sample(ctx, d); err != nil {
			return fmt.Errorf("--like %s: %w", f.like, err)
		}
		return nil
	})
	return p, notes, err
}
