package settings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/words"
)

// safetyNames lists the settings for safety whose names have no word of protectionWords. If one is mistyped, its default
// may open a port, or keep messages less well than the operator thinks.
const safetyNames = `brokerPermission grpcBindAddress grpcSignatureLifetimeSeconds haEnable storeReplyMessageEnable
	allAckInSyncStateSet brokerRole enableControllerMode enableDLegerCommitLog inSyncReplicas memberPeers minInSyncReplicas totalReplicas
	enabledAppendPropCRC flushDiskType flushIntervalCommitLog forceVerifyPropCRC storePathCommitLog storePathRootDir
	cleanFileForciblyEnable fileReservedTime keepUnconsumed refuseWhenFull`

// protectionWords make a name one for safety, also an unknown one.
const protectionWords = "acl acls auth authentication authorization cert certs certificate mtls secret secrets ssl tls"

// word matches one word of a name such as haTLSDir, tls.server.mode or ACL_ENABLE. An acronym ends before the next capitalized word.
var word = regexp.MustCompile(`([A-Z]+)([A-Z][a-z]+)|[A-Z]?[a-z]+|[A-Z]+|[0-9]+`)

// wordsOf returns the words of a name in lower case.
func wordsOf(name string) (all []string) {
	for _, m := range word.FindAllStringSubmatch(name[:min(len(name), 256)], -1) {
		if m[1] != "" {
			all = append(all, strings.ToLower(m[1]), strings.ToLower(m[2]))
		} else {
			all = append(all, strings.ToLower(m[0]))
		}
	}
	return all
}

func namesProtection(name string) bool {
	has := wordsOf(name)
	limitsHA := strings.HasPrefix(strings.Join(has, ""), "haallow") // such as haAllowedIPs
	return limitsHA || slices.ContainsFunc(has, func(w string) bool { return slices.Contains(strings.Fields(protectionWords), w) })
}

// isForSafety reports whether a known setting concerns access, TLS, secrets or durability.
func (t Table) isForSafety(name string) bool {
	hasEffect := t[name].Kind != Unknown && t[name].Kind != Harmless
	return hasEffect && (namesProtection(name) || slices.Contains(strings.Fields(safetyNames), name))
}

// speller finds the settings that unknown names mean.
type speller struct {
	table    Table
	byLetter map[string]string   // all names, by their letters and digits in lower case
	safety   map[string][]string // the words of the settings for safety
}

func (t Table) speller() speller {
	s := speller{t, map[string]string{}, map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		s.byLetter[strings.Join(wordsOf(name), "")] = name
		if t.isForSafety(name) {
			s.safety[name] = wordsOf(name)
		}
	}
	return s
}

// mistyped returns the setting from which name differs only in case, separators and up to two letters, or "".
func (s speller) mistyped(name string) string {
	nearest, similar := words.Nearest(strings.Join(wordsOf(name), ""), maps.Keys(s.byLetter))
	if !similar {
		return ""
	}
	return s.byLetter[nearest]
}

// reworded returns the longest setting for safety whose words name has in another order, among others, or except for one.
// Examples are enableAcl, broker.flushDiskType and flushType. It returns "" if there is none.
func (s speller) reworded(name string) (found string) {
	has := wordsOf(name)
	for _, setting := range slices.Sorted(maps.Keys(s.safety)) {
		want, shared := s.safety[setting], 0
		for _, w := range want {
			if slices.Contains(has, w) || slices.Contains(has, w+"s") || slices.Contains(has, w+"d") {
				shared++
			}
		}
		lacksOne := shared == len(want)-1 && shared == len(has) && shared >= 2
		if (shared == len(want) || lacksOne) && len(setting) > len(found) {
			found = setting
		}
	}
	return found
}

// nearMiss returns an error if an unknown name may be meant as a setting for safety.
func (s speller) nearMiss(name string) error {
	meant := cmp.Or(s.mistyped(name), s.reworded(name))
	otherSubject := strings.HasPrefix(meant, "acl") && slices.ContainsFunc(wordsOf(name), isEncryption) // sslEnable is no aclEnable
	switch {
	case s.table.isForSafety(meant) && !otherSubject:
		return fmt.Errorf("no such setting, but it resembles one for safety: write %s, or remove it", meant)
	case namesProtection(name):
		return errors.New("no such setting, so it protects nothing: take the name from --print, or remove it")
	}
	return nil
}

func isEncryption(word string) bool { return word == "ssl" || word == "tls" }
