import Glibc

/// Keeps libdispatch's messages out of the system log, unless LIBDISPATCH_LOG is set.
///
/// Only root may raise the priority of libdispatch's timer thread. Other users would see "Failed to set thread priority
/// for worker thread" in the journal at every start. Fatal errors still go to standard error.
///
/// Call this first in a program, because changing the environment is unsafe once other threads exist.
package func silenceDispatchLog() {
    setenv("LIBDISPATCH_LOG", "NO", 0)
}
