package archive

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// LossFile has a line for each loss of compaction files that an opening has found. The next round would hide the loss.
const LossFile = layout.Losses

// DescribeLoss turns the content of [LossFile] into a warning.
func DescribeLoss(content string) string {
	return fmt.Sprintf("compacted keys may be lost: %.1000s; restore the store from a backup or send the keys again, and then delete this file",
		strings.ReplaceAll(strings.TrimSpace(content), "\n", "; "))
}
