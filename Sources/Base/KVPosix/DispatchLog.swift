import Glibc

/// Keeps libdispatch's own lines out of the system's log, unless LIBDISPATCH_LOG asks for them.
///
/// It wants more than the usual priority for the thread of its timers, which only the superuser may give. Everybody else would find "Failed to set
/// thread priority for worker thread" in the journal at every start. What ends the process goes to standard error all the same.
///
/// Called first in a program: the environment is not changed once there are other threads.
package func silenceDispatchLog() {
    setenv("LIBDISPATCH_LOG", "NO", 0)
}
