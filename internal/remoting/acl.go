package remoting

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/network"
)

// Names of the ext fields for a signature.
const (
	FieldAccessKey     = "AccessKey"
	FieldSignature     = "Signature"
	FieldSecurityToken = "SecurityToken"
)

// fieldUniqueKeyQuery is not part of the signature that the Java server checks, though the Java client signs it. [Verify] accepts both.
const fieldUniqueKeyQuery = "_UNIQUE_KEY_QUERY"

// ErrSignature is the class of errors in the signature of a request.
var ErrSignature = errors.New("signature refused")

// Sign adds the access key and the signature to c, as the ACL hook of the Java client does.
// Fields and body must not change afterwards.
func Sign(c *Command, k *network.Credentials) {
	c.Fields.Set(FieldAccessKey, k.AccessKey)
	if k.SecurityToken != "" {
		c.Fields.Set(FieldSecurityToken, k.SecurityToken)
	}
	c.Fields.Set(FieldSignature, Signature(c, k.SecretKey))
}

// Signature computes the signature of c: Base64 of HMAC-SHA1 over the values of all ext fields except the signature, sorted
// by name, and then the body.
func Signature(c *Command, secretKey string) string {
	return base64.StdEncoding.EncodeToString(digest(c, secretKey, fieldUniqueKeyQuery))
}

// digest returns the 20 bytes of the signature over all fields except the signature and the one to leave out.
func digest(c *Command, secretKey, without string) []byte {
	fields := slices.DeleteFunc(slices.Clone(c.Fields), func(f Field) bool { return f.Name == FieldSignature || f.Name == without })
	slices.SortStableFunc(fields, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	h := hmac.New(sha1.New, []byte(secretKey))
	for i, f := range fields {
		if i+1 == len(fields) || fields[i+1].Name != f.Name { // if a name occurs twice, the last field counts, as in Java's map
			_, _ = io.WriteString(h, f.Value)
		}
	}
	h.Write(c.Body)
	return h.Sum(nil)
}

// Verify checks the signature of c as it was received. secretOf returns the secret key for an access key. Errors match
// [ErrSignature]; their text never contains a key.
func Verify(c *Command, secretOf func(accessKey string) (secretKey string, ok bool)) error {
	accessKey, ok := c.Fields.Lookup(FieldAccessKey)
	if !ok {
		return fmt.Errorf("%w: no access key", ErrSignature)
	}
	secretKey, ok := secretOf(accessKey)
	if !ok {
		return fmt.Errorf("%w: no account for access key %q", ErrSignature, words.ShortValue(accessKey))
	}
	sent, err := base64.StdEncoding.DecodeString(c.Fields.Get(FieldSignature))
	fits := func() bool {
		return hmac.Equal(sent, digest(c, secretKey, fieldUniqueKeyQuery)) || hmac.Equal(sent, digest(c, secretKey, ""))
	}
	if err != nil || !fits() {
		return fmt.Errorf("%w: the signature of access key %q does not fit the request", ErrSignature, accessKey)
	}
	return nil
}
