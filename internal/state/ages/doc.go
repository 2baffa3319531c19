// Package ages says how old a position in a log or a queue is. Store times are not sorted, because machines start in 1970 or
// in next year and are corrected later.
//
// # The rule
//
//  1. A store time is believed unless it is more than a minute ahead of the clock, or before 1980 while the clock is not.
//  2. A record whose time is not believed takes the time of the next record whose time is. It was stored no later than that.
//     If there is none, it takes the time at which the store first saw that.
//  3. A position is as old as the youngest record up to it.
//
// So a clock that was behind never makes earlier records old, and a clock that was ahead holds nothing for long.
// A clock that is behind now believes only the records that it has stamped itself. The earlier ones age with those.
//
// # What is read
//
// To know the youngest record for certain, one must read them all. This package does so in a short range. In a long range it
// reads evenly spaced samples, and bisects wherever the time between two of them steps back or leaps ahead. A step back,
// or a time before 1980, also makes it take far more samples. So the cost on a sorted log is logarithmic. A run of records is
// overlooked only if it lies between two samples whose own times are close together and in order.
package ages
