package messaging

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/rocketstore/rocketstore/broker/internal/plug"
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

// proof is what the headers of a call say about its sender.
type proof struct {
	signature
	clientID, date, passedOn string

	refused  error  // set by [Service.screen]
	verified string // the secret key that has matched
}

func readProof(headers metadata.MD) proof {
	first := func(name string) string {
		if values := headers[name]; len(values) > 0 {
			return values[0]
		}
		return ""
	}
	return proof{
		signature: parseSignature(first(headerAuthorization)), clientID: first(headerClientID), date: first(headerDate), passedOn: first(headerPassedOn),
	}
}

// verify checks the signature of the date. It checks the age only once, because a stream has one signature for its whole life.
func (p *proof) verify(secretKey string, known bool, limits *plug.Limits) error {
	switch {
	case p.accessKey == "" || p.date == "":
		return errors.New("the request is not signed: give the client an access key and a secret key")
	case known && p.verified != "" && p.verified == secretKey:
		return nil
	}
	want := sign([]byte(secretKey), p.date)
	if p.isNarrowed() {
		want = sign(want, p.passedOn)
	}
	if sum, err := hex.DecodeString(p.sum); err != nil || !hmac.Equal(sum, want) || !known {
		return fmt.Errorf("wrong signature for the access key %.80q: check both keys", p.accessKey)
	}
	if err := checkAge(p.date, limits); err != nil {
		return err
	}
	p.verified = secretKey
	return nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha1.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// narrowedTo returns an authorization header that is valid only for one recall. The client's signature is its key, so the
// receiver can check it, but cannot learn that signature.
func (p *proof) narrowedTo(recall string) string {
	sum, _ := hex.DecodeString(p.sum) // the receiver refuses a wrong one
	return fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, Signature=%x", p.accessKey, sign(sum, recall))
}

// isNarrowed reports whether the signature comes from narrowedTo.
func (p *proof) isNarrowed() bool { return p.passedOn != "" }

// dateLayout is the form of the date header. Despite the Z, the Java, Go and Python clients write their local time.
const dateLayout = "20060102T150405Z"

// checkAge refuses a date that is further than the lifetime from the present time of each permitted zone.
func checkAge(date string, limits *plug.Limits) error {
	lifetime := limits.SignatureLifetime
	if lifetime == 0 {
		return nil
	}
	signed, err := time.Parse(dateLayout, date)
	if err != nil {
		return fmt.Errorf("the header %s is %.80q: want a time like %s", headerDate, date, dateLayout)
	}
	now := time.Now()
	fits := func(offset time.Duration) bool { return signed.Sub(now.Add(offset)).Abs() <= lifetime }
	nearestZone := min(max(signed.Sub(now), -12*time.Hour), 14*time.Hour).Round(15 * time.Minute)
	if len(limits.SignatureZones) == 0 && fits(nearestZone) {
		return nil
	}
	for _, zone := range limits.SignatureZones {
		for _, at := range [...]time.Time{now.Add(-lifetime), now.Add(lifetime)} { // summer time may begin or end in between
			if _, seconds := at.In(zone).Zone(); fits(time.Duration(seconds) * time.Second) {
				return nil
			}
		}
	}
	return fmt.Errorf("the signature of %s is not valid at %s: check the client's clock, grpcSignatureLifetimeSeconds and grpcSignatureZones",
		date, now.UTC().Format(dateLayout))
}
