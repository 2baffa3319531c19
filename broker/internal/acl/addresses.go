package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// addresses is a list of address patterns.
type addresses []addressPattern

type addressPattern struct {
	text  string
	any   bool
	exact netip.Addr
	parts [4][][2]int // the inclusive ranges for each byte of an IPv4 address
}

// maxAddresses limits the patterns in one list.
const maxAddresses = 1 << 12

// parseAddresses reads "a,b", in which parts of an IPv4 address may be *, a range 4-9 or a choice {1,2}.
func parseAddresses(text string) (all addresses, err error) {
	depth, from := 0, 0
	for i := 0; i <= len(text); i++ {
		switch {
		case i < len(text) && text[i] == '{':
			depth++
		case i < len(text) && text[i] == '}':
			depth--
		case i == len(text) || text[i] == ',' && depth == 0:
			word := strings.TrimSpace(text[from:i])
			from = i + 1
			if word == "" {
				continue
			}
			p, err := parseAddress(word)
			if err != nil {
				return nil, err
			}
			p.text = word
			if all = append(all, p); len(all) > maxAddresses {
				return nil, fmt.Errorf("more than %d addresses", maxAddresses)
			}
		}
	}
	return all, nil
}

func parseAddress(word string) (p addressPattern, err error) {
	if word == "*" || word == "*.*.*.*" {
		return addressPattern{any: true}, nil
	}
	if ip, err := netip.ParseAddr(word); err == nil {
		return addressPattern{exact: ip.Unmap()}, nil
	}
	parts := strings.Split(word, ".")
	if len(parts) != 4 {
		return p, fmt.Errorf("%q is not an address: want an IP address, or four parts such as 10, *, 1-9 or {1,2}", word)
	}
	for i, part := range parts {
		part = strings.TrimSuffix(strings.TrimPrefix(part, "{"), "}")
		for choice := range strings.SplitSeq(part, ",") {
			low, high, isRange := strings.Cut(strings.TrimSpace(choice), "-")
			if choice == "*" {
				low, high, isRange = "0", "255", true
			}
			if !isRange {
				high = low
			}
			a, err1 := strconv.Atoi(low)
			b, err2 := strconv.Atoi(high)
			rangeOfBytes := 0 <= a && a <= b && b <= 255
			if err1 != nil || err2 != nil || !rangeOfBytes {
				return p, fmt.Errorf("%q is not a valid part of the address %q", choice, word)
			}
			p.parts[i] = append(p.parts[i], [2]int{a, b})
		}
	}
	return p, nil
}

func (a addresses) texts() (list []string) {
	for i := range a {
		list = append(list, a[i].text)
	}
	return list
}

// has reports whether a pattern matches ip. Only * matches an invalid address.
func (a addresses) has(ip netip.Addr) bool {
	for i := range a {
		if a[i].has(ip) {
			return true
		}
	}
	return false
}

func (p *addressPattern) has(ip netip.Addr) bool {
	if p.any {
		return true
	}
	if p.exact.IsValid() || !ip.Is4() {
		return p.exact == ip && ip.IsValid()
	}
	for i, b := range ip.As4() {
		if !slices.ContainsFunc(p.parts[i], func(r [2]int) bool { return r[0] <= int(b) && int(b) <= r[1] }) {
			return false
		}
	}
	return true
}
