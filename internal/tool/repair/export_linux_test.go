package repair

// LeaseRefused is leaseRefused for tests: it asks the kernel, not /proc, whether a file is written.
var LeaseRefused = leaseRefused
