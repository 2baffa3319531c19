package messaging

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// signature is the content of the authorization header:
//
//	MQv2-HMAC-SHA1 Credential=KEY, SignedHeaders=x-mq-date-time, Signature=HEX
type signature struct{ accessKey, sum string }

// parseSignature leaves missing parts empty. The Go client appends a region and a service to the key, after slashes.
func parseSignature(text string) (s signature) {
	_, text, _ = strings.Cut(text, " ")
	for part := range strings.SplitSeq(text, ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(part), "="); name {
		case "Credential":
			s.accessKey, _, _ = strings.Cut(value, "/")
		case "Signature":
			s.sum = value
		}
	}
	return s
}

// verify checks the signature of the date header. It ignores the date's age, because most clients write local time as UTC.
func (s signature) verify(date, secretKey string, known bool) error {
	if s.accessKey == "" || date == "" {
		return errors.New("the request is not signed: give the client an access key and a secret key")
	}
	mac := hmac.New(sha1.New, []byte(secretKey))
	mac.Write([]byte(date))
	if sum, err := hex.DecodeString(s.sum); err != nil || !hmac.Equal(sum, mac.Sum(nil)) || !known {
		return fmt.Errorf("wrong signature for the access key %.80q: check both keys", s.accessKey)
	}
	return nil
}
