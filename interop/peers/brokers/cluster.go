package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// cluster holds the server processes of one run, and their files.
type cluster struct {
	*plan
	ctx        context.Context // its end kills the processes
	tools, dir string          // tools outlives the run
	log        *os.File
	servers    []*exec.Cmd
}

func newCluster(ctx context.Context, tools string, p *plan) (*cluster, error) {
	dir, err := os.MkdirTemp(tools, "run")
	if err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	return &cluster{plan: p, ctx: ctx, tools: tools, dir: dir, log: log}, err
}

func (c *cluster) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.ctx, program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, c.log, c.log
	return cmd
}

// build compiles a Go program at its first use, in the module at dir, and returns its path.
func (c *cluster) build(dir, pkg, name string) (string, error) {
	program := filepath.Join(c.tools, name)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	cmd := c.command("go", "build", "-o", program, pkg)
	cmd.Dir = dir
	return program, cmd.Run()
}

func (c *cluster) serve(program string, args ...string) error {
	cmd := c.command(program, args...)
	err := cmd.Start()
	if err == nil {
		c.servers = append(c.servers, cmd)
	}
	return err
}

// write creates a file of the run, and returns its path.
func (c *cluster) write(name, text string) (string, error) {
	path := filepath.Join(c.dir, name)
	return path, os.WriteFile(path, []byte(text), 0o600)
}

// addresses returns n free addresses on loopback.
func addresses(n int) (addrs []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs, nil
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // addresses has made it
	return port
}

// stop kills the servers and removes their files. It adds the end of their output to the run's error.
func (c *cluster) stop(err error) error {
	for _, s := range c.servers {
		_ = errors.Join(s.Process.Kill(), s.Wait()) // the error says that it was killed
	}
	said, _ := os.ReadFile(c.log.Name())
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, said[max(0, len(said)-2000):])
	}
	return errors.Join(err, c.log.Close(), os.RemoveAll(c.dir))
}
