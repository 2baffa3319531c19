// Package board has the rules of jobs. It needs no store, reads no clock and has no lock. Package jobs reads and writes the log, and then
// tells a [Board], which holds the jobs of one group.
//
// job.go has the states, board.go changes them, and order.go decides which job of a key is next. rules.go says how the log records
// a job, and what becomes of it when its time is over. The tests compare the board with a small model.
//
// # The states of a job
//
//	          an older job has its key
//	fresh ------------------------------> waiting <--------------------+
//	  |                                    |   ^                       |
//	  |            Receive                 |   | Release, or the time  | no copy
//	  +-----------------+------------------+   | is over and the job   | can be
//	                    v                      | needs no copy         | stored
//	refused <------> running ------------------+                       |
//	   no room for     | |                     |                       |
//	   its Ack         | +--- Retry ---> delayed                       |
//	                   | |                     |                       |
//	  Ack, AckIn,      | +---------------------+--- the time is ---> moving <--- due
//	  Reject           |                            over               |
//	                   v                                               |
//	                finished <--- its retry copy or dead letter is stored
//
// Postpone leads to delayed, as Retry does. Cancel finishes a job; a running one with a key is first cancelled, until its worker answers.
// A job is due when the service has found that it cannot be handed out: it is exhausted, or its record is gone. A reset or a trim can
// finish a job in any state. A job that is read from the log starts in the state that the log implies. The table successors lists all
// transitions, and any other one panics.
//
// A put can replace a running job; see succession.go.
//
// Two facts go with the state. The type Logged says what the log knows about the job, and so what a crash would leave of it. The type
// Condition says whether its record is still there.
package board
