package bucket

import (
	"fmt"
	"regexp"
)

// OldClaim names the single claim that v0.5.0 overwrites. The names of all other claims begin with it too.
const OldClaim = "claim"

var claimName = regexp.MustCompile(`^claims/[0-9]{12}-[0-9]{16}-[0-9]{12}$`)

// ClaimName names one write of a claim. The names sort by their numbers, and no two writes have the same run and renewal.
func ClaimName(number, run, renewal int64) string {
	return fmt.Sprintf("claims/%012d-%016d-%012d", number, run, renewal)
}

// IsClaim reports whether a name comes from [ClaimName].
func IsClaim(name string) bool { return claimName.MatchString(name) }

// ClaimNumber returns the number in a claim's name, or 0 for any other name.
func ClaimNumber(name string) (number int64) {
	_, _ = fmt.Sscanf(name, "claims/%d-", &number)
	return number
}

// ClaimsPerBlock is how many numbers share a prefix of [ClaimBlock].
const ClaimsPerBlock = 100

// ClaimBlock returns the prefix of the claims whose numbers differ from the given one only in the last two digits.
func ClaimBlock(number int64) string { return fmt.Sprintf("claims/%010d", number/ClaimsPerBlock) }
