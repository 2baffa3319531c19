package pack

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	for _, file := range []string{
		newKey + "\n", "\uFEFF" + newKey + "\r\n", " " + strings.ToUpper(newKey) + "\t# since May\n\n",
		"# old\r" + oldKey + "\r\uFEFF" + newKey,
		base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xa2}, 32)),
	} {
		k, err := ParseKeys([]byte(file))
		require.NoError(t, err, "%q", file)
		require.Equal(t, must(ParseKeys([]byte(newKey))).ID(), k.ID())
		require.NotContains(t, fmt.Sprintf("%v %+v %#v", k, k, k), "162 162")
	}
	for file, want := range map[string]string{
		"": "no key", "# " + newKey: "no key", oldKey + "\r\n" + newKey[2:]: "line 2", oldKey + newKey: "line 1",
		"a2a2 is my password": "line 1", strings.Repeat(newKey+"\n", 2000): "at most",
	} {
		_, err := ParseKeys([]byte(file))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "a2a2")
	}
}

func TestANewKeyContinuesTheSums(t *testing.T) {
	old, both, in := must(ParseKeys([]byte(oldKey))), must(ParseKeys([]byte(oldKey+"\n"+newKey))), sample(1, nil)
	plain, _ := roundTrip(t, &Encoder{}, in)
	first, object := roundTrip(t, &Encoder{Keys: old}, in)
	second, _ := roundTrip(t, &Encoder{Keys: both}, in)
	require.Equal(t, first.Name.After, second.Name.After)
	require.NotContains(t, first.Name.String(), fmt.Sprintf("%016x", plain.Name.After))
	require.NotContains(t, string(object), "secret")
	_, _, err := (&Decoder{Keys: both}).Decode(must(both.ParseName(first.Name.String())), object)
	require.NoError(t, err)
	for k, d := range map[*Keys]*Directory{nil: first, old: second, both: plain} {
		_, err := k.ParseName(d.Name.String())
		require.ErrorIs(t, err, ErrKey)
	}
}

func TestOtherBytesGetAnotherNameAndAnotherCipher(t *testing.T) {
	k := must(ParseKeys([]byte(oldKey)))
	byName, bySalt := map[Name][]byte{}, map[string][]byte{}
	check := func(n Name, object []byte, err error) {
		require.NoError(t, err)
		salt := string(object[bytes.LastIndex(object, []byte(magic))+len(magic)+1:][:saltSize])
		if byName[n] == nil && bySalt[salt] == nil {
			byName[n], bySalt[salt] = object, object
		}
		require.Equal(t, byName[n], object)
		require.Equal(t, bySalt[salt], object)
	}
	for _, i := range []int{1, 2, 1, 2} {
		check((&Encoder{Keys: k}).Encode(sample(i, nil)))
		check((&Encoder{Keys: k, Uploader: uint64(i)}).Encode(sample(1, nil)))
		check(k.SealState(5, 5, 5, []byte{byte(i)}))
		check(k.SealState(5, 5, int64(i), nil))
		check(k.SealFile([]byte{byte(i)}))
	}
	require.Len(t, byName, 10)
}
