package jobs

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The text of a job's last failure is stored in the same batch as the failure: in the job's check point or mark, or in its copy.
// Each later check point and copy repeats it. The memory holds only the texts that the jobs' own records lack.

// MaxErrorText limits the text of a failure, in bytes. With it, a check point still fits into the smallest segment.
const MaxErrorText = 1024

// errorText returns the text of an error, which may be nil, in a form that a property can hold.
func errorText(cause error) string {
	if cause == nil {
		return ""
	}
	var text strings.Builder
	for _, c := range fmt.Sprint(cause) { // unlike Error, it outlasts a nil pointer
		if unicode.IsControl(c) && !strings.ContainsRune("\n\r\t", c) {
			c = utf8.RuneError
		}
		if text.Len()+utf8.RuneLen(c) > MaxErrorText {
			break
		}
		text.WriteRune(c)
	}
	return text.String()
}

// setLastError keeps the text of a job's failure, unless that is empty.
func (g *group) setLastError(j *job, text string) {
	if text == "" {
		return
	}
	if g.lastErrors == nil {
		g.lastErrors = map[*job]string{}
	}
	g.lastErrors[j] = text
}

func (g *group) forgetLastError(j *job) {
	delete(g.lastErrors, j)
	if len(g.lastErrors) == 0 {
		g.lastErrors = nil
	}
}

// readsLetters reports whether the group works on the dead letters of another one. Its jobs then begin with their errors.
func (g *group) readsLetters() bool { return strings.HasPrefix(g.Topic, names.DeadLetterPrefix) }
