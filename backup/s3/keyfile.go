package s3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mattn/go-shellwords"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

const (
	maxKeyText  = 4 << 20          // bytes of a credentials file, or of a program's output
	programTime = 20 * time.Second // less than a request has, so that the error names the program
)

// keyFile reads keys from a file in the format of ~/.aws/credentials. The client's own reader cuts a secret at #, splits a command at
// each space, and waits for it without end. The errors of keyFile quote no value and no argument.
type keyFile struct {
	path, profile string

	refused atomic.Bool // the service has called the keys expired
	command string      // the credential_process that has returned last
	last    credentials.Value
	expiry  credentials.Expiry // of last
}

// IsExpired makes the client ask for each request, so another program can replace the file.
func (f *keyFile) IsExpired() bool { return true }

func (f *keyFile) Retrieve() (credentials.Value, error) {
	return f.RetrieveWithCredContext(&credentials.CredContext{})
}

func (f *keyFile) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	text, err := textfile.Read(f.path, maxKeyText)
	if err != nil {
		return credentials.Value{}, err
	}
	settings := parseProfile(text, f.profile)
	value := func(name string) string { return strings.Trim(settings[name], `"'`) }
	v := credentials.Value{
		AccessKeyID:     value("aws_access_key_id"),
		SecretAccessKey: value("aws_secret_access_key"),
		SessionToken:    cmp.Or(value("aws_session_token"), value("aws_security_token")),
		SignerType:      credentials.SignatureV4,
	}
	switch command := settings["credential_process"]; {
	case value("role_arn") != "":
		return v, fmt.Errorf("role_arn in [%s] is not supported; let a credential_process fetch the keys of that role", f.profile)
	case v.AccessKeyID != "" && v.SecretAccessKey != "":
		return v, nil
	case v.AccessKeyID+v.SecretAccessKey == "" && command != "":
		return f.keysOfProgram(cmp.Or(c.Context, context.Background()), command)
	}
	return v, fmt.Errorf("want [%s] with aws_access_key_id and aws_secret_access_key, or with a credential_process", f.profile)
}

// parseProfile returns the settings of a profile by their names in lower case. A text that cannot be parsed has none.
func parseProfile(text []byte, profile string) map[string]string {
	file, err := ini.LoadSources(ini.LoadOptions{
		InsensitiveKeys: true, SpaceBeforeInlineComment: true, PreserveSurroundedQuote: true, IgnoreContinuation: true, SkipUnrecognizableLines: true,
	}, bytes.ReplaceAll(text, []byte("\t"), []byte(" "))) // a comment may also follow a tab
	if err != nil {
		return nil
	}
	for _, section := range file.Sections() {
		if strings.TrimSpace(section.Name()) == profile {
			return section.KeysHash()
		}
	}
	return nil
}

// keysOfProgram runs a command, unless its last keys have stated a time that is still far enough away.
func (f *keyFile) keysOfProgram(ctx context.Context, command string) (credentials.Value, error) {
	refused := f.refused.Swap(false)
	if command == f.command && !f.expiry.IsExpired() && !refused {
		return f.last, nil
	}
	f.command = ""
	output, err := runProgram(ctx, command)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("its credential_process fails: %w", err)
	}
	var got struct {
		Version                                    int
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	err = json.Unmarshal(output, &got)
	if err != nil || got.Version != 1 || got.AccessKeyID == "" || got.SecretAccessKey == "" {
		return credentials.Value{}, errors.New(`its credential_process must print JSON with "Version": 1, "AccessKeyId" and "SecretAccessKey"`)
	}
	f.command = command
	f.last = credentials.Value{AccessKeyID: got.AccessKeyID, SecretAccessKey: got.SecretAccessKey, SessionToken: got.SessionToken, SignerType: credentials.SignatureV4}
	f.expiry.SetExpiration(got.Expiration, credentials.DefaultExpiryWindow)
	return f.last, nil
}

// runProgram returns the output of a command. Like Amazon's command line, it needs no shell.
func runProgram(ctx context.Context, command string) ([]byte, error) {
	if runtime.GOOS == "windows" {
		command = strings.ReplaceAll(command, `\`, `\\`)
	}
	parser := shellwords.Parser{}
	words, err := parser.Parse(command)
	if err != nil || parser.Position >= 0 || len(words) == 0 {
		return nil, errors.New("want a program and its arguments; close each quote, and put characters such as | & ; ( in quotes")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, programTime, fmt.Errorf("%s has not ended within %v", words[0], programTime))
	defer cancel()
	var output cappedOutput
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Stdout = &output
	cmd.WaitDelay = 100 * time.Millisecond // a child of the program may keep the pipe open
	switch err := cmd.Run(); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return output, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	default:
		return nil, fmt.Errorf("%w; run it by hand to see why", err)
	}
}

type cappedOutput []byte

func (o *cappedOutput) Write(b []byte) (int, error) {
	if len(*o)+len(b) > maxKeyText {
		return 0, errors.New("it prints too much")
	}
	*o = append(*o, b...)
	return len(b), nil
}
