//go:build !amd64

package crc

import "hash/crc32"

const canFold = false

func fold(b []byte) uint32 { return crc32.ChecksumIEEE(b) }
