package check

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// epochFile lists the elections of a broker in controller mode. Its lines are the number of epochs, a CRC of the
// remaining lines (0: none), and "epoch-startOffset" for each epoch.
const epochFile = "epochFileCheckpoint"

func checkEpochs(d *read.Dir, report func(finding.Finding)) error {
	b, err := d.ReadConfig(epochFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lines := strings.Fields(string(b))
	if err != nil || len(lines) == 0 {
		return err
	}
	if problem := epochProblem(lines); problem != "" {
		report(finding.Finding{Kind: finding.BadFile, Severity: finding.Error, File: epochFile, Text: problem})
	}
	return nil
}

func epochProblem(lines []string) string {
	if len(lines) < 2 || lines[0] != strconv.Itoa(len(lines)-2) {
		return fmt.Sprintf("the first line is %.20q, but %d epochs follow", lines[0], max(len(lines)-2, 0))
	}
	for _, newline := range []string{"\n", "\r\n"} { // the broker uses its platform's line end
		sum := message.CRC([]byte(strings.Join(lines[2:], newline) + newline))
		if lines[1] == "0" || lines[1] == finding.Decimal(int64(sum)) {
			return ""
		}
	}
	return "the epochs do not match the CRC in the second line"
}
