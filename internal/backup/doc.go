// Package backup is the layer of the work behind the public package backup: buckets, uploads, histories and restores.
package backup
