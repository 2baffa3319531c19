package s3

// OpenWith is [Open] with a transport, so that a test needs no network.
var OpenWith = open
