// Command tour shows a store from the first put to the bytes on disk. It needs only the engine, and leaves nothing behind.
//
//	go run ./examples/tour
//
// It starts itself a second time as a writer, and kills that process in the middle of a transaction. Read shop.go for
// the calls that your program would make, and bytes.go for the files.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// writerDir is the environment variable that makes this program the writer. Its value is the store's directory.
const writerDir = "ROCKETSTORE_TOUR_WRITER"

// lastWords is the line by which the writer shows that it is ready for the kill.
const lastWords = "   the writer waits, with the transaction open"

func main() {
	var err error
	if dir := os.Getenv(writerDir); dir != "" {
		err = runWriter(dir)
	} else {
		err = runTour()
	}
	if err != nil {
		log.Fatal(err)
	}
}

func runTour() (err error) {
	// Catch Ctrl-C and a closed pipe, so that the directory is removed then too.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	defer stop()
	dir, err := os.MkdirTemp("", "rocketstore-tour-")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = errors.New("the tour was interrupted")
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()

	if err := startAndKillWriter(ctx, dir); err != nil {
		return err
	}
	if err := recoverAndCommit(ctx, dir); err != nil {
		return err
	}
	if err := showFiles(os.DirFS(dir)); err != nil {
		return err
	}
	if err := showBytes(os.DirFS(dir)); err != nil {
		return err
	}
	fmt.Println("\nThe tour now removes its store. To read its source, begin with shop.go.")
	return nil
}

// runWriter is the second process. It never closes its store.
func runWriter(dir string) error {
	if err := write(context.Background(), dir); err != nil {
		return err
	}
	fmt.Println(lastWords)
	// Wait for the kill. If the tour dies first, the input ends, so no process stays behind.
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// startAndKillWriter prints what the writer says, and then kills it: by SIGKILL, or on Windows by TerminateProcess.
func startAndKillWriter(ctx context.Context, dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	writer := exec.CommandContext(ctx, self)
	writer.Env = append(os.Environ(), writerDir+"="+dir)
	writer.Stderr = os.Stderr
	if _, err := writer.StdinPipe(); err != nil {
		return err
	}
	output, err := writer.StdoutPipe()
	if err != nil {
		return err
	}
	if err := writer.Start(); err != nil {
		return err
	}
	ready := false
	for lines := bufio.NewScanner(output); !ready && lines.Scan(); {
		fmt.Println(lines.Text())
		ready = lines.Text() == lastWords
	}
	killErr := writer.Process.Kill()
	ending := writer.Wait()
	if !ready {
		return fmt.Errorf("the writer has ended too early: %w", ending)
	}
	if killErr != nil {
		return killErr
	}
	fmt.Println("\n3. Kill the writer. It has no chance to close the store.")
	fmt.Printf("   the process has ended: %v\n", ending)
	return nil
}
