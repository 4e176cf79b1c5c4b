import Glibc
import SystemPackage

/// Starts a program with no signal blocked; otherwise it would inherit the mask of Swift's threads, which block most.
///
/// `flags` are further `POSIX_SPAWN_…` flags, and `POSIX_SPAWN_SETSIGDEF` applies to all signals.
func spawnChild(
    _ words: [String],
    searchesPath: Bool,
    environment: [String: String],
    flags: Int32,
    redirect: (inout posix_spawn_file_actions_t) -> Void
) throws(Errno) -> pid_t {
    var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
    posix_spawn_file_actions_init(&actions)
    posix_spawnattr_init(&attributes)
    let (arguments, variables) = (words.map { strdup($0) }, environment.map { strdup("\($0)=\($1)") })
    defer {
        posix_spawn_file_actions_destroy(&actions)
        posix_spawnattr_destroy(&attributes)
        for text in arguments + variables { free(text) }
    }
    redirect(&actions)
    var (none, all) = (sigset_t(), sigset_t())
    sigemptyset(&none)
    sigfillset(&all)
    posix_spawnattr_setsigmask(&attributes, &none)
    posix_spawnattr_setsigdefault(&attributes, &all)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | flags))
    var child: pid_t = 0
    let start = searchesPath ? posix_spawnp : posix_spawn
    let code = start(&child, words[0], &actions, &attributes, arguments + [nil], variables + [nil])
    guard code == 0 else { throw Errno(rawValue: code) }
    return child
}
