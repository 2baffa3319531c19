package pack

import "fmt"

// SealState returns the object for a state. It needs the log up to the physical offset end, where the running sum is sum.
// It was read at a time in ms.
func (k *Keys) SealState(end int64, sum Sum, time int64, content []byte) (Name, []byte, error) {
	return k.seal(Name{Kind: State, To: end, After: sum, Time: time}, content)
}

// SealFile returns the object for a file, or for a piece of one. Equal content gets the same Hash while the key stays.
// The caller sets the Time of the name to that of the first state with the file.
func (k *Keys) SealFile(content []byte) (Name, []byte, error) {
	return k.seal(Name{Kind: File}, content)
}

func (k *Keys) seal(n Name, content []byte) (Name, []byte, error) {
	if !n.valid() || len(content) > MaxBlob {
		return Name{}, nil, fmt.Errorf("cannot store %d bytes as %s: the limit is %d, and no number may be negative", len(content), n.label(), MaxBlob)
	}
	b := builder{out: make([]byte, 0, compressor().MaxEncodedSize(len(content))+128)}
	b.reset(k)
	n = b.finish(n, content)
	return n, b.out, nil
}

// Open checks a state or a file object against its name, and returns a copy of its content.
func (k *Keys) Open(n Name, object []byte) ([]byte, error) {
	if err := n.Check(object); err != nil {
		return nil, err
	}
	content, _, err := k.openFooter(n, object, MaxBlob)
	return content, err
}
