import Glibc

/// What connections leave of the process's file descriptors for its own files: without one for its log, a node has to stop.
package enum DescriptorReserve {
    /// Who comes in by a listener, which decides how much is left.
    package enum Callers: Sendable {
        /// Clients leave all of the reserve.
        case clients
        /// Health checks, Prometheus and administrators come in while clients have all that is theirs: they may have half of the reserve.
        case operators
        /// The other nodes come in as long as the system has descriptors.
        case nodes
    }

    private static let countMax = 1_024

    /// How many of `all` that the system allows are kept: a quarter, at most 1,024.
    package static func count(of all: Int) -> Int { min(countMax, all / 4) }

    /// Whether a further connection would take of what is left for files.
    ///
    /// The system gives the lowest number that is free, so that one it gives now tells how many are taken. Any thread.
    static func isReached(by callers: Callers) -> Bool {
        let part: Int
        switch callers {
        case .clients: part = 1
        case .operators: part = 2
        case .nodes: return false
        }
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return false }
        let all = Int(clamping: limit.rlim_cur)
        let next = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard next >= 0 else { return true }
        close(next)
        return Int(next) >= all - count(of: all) / part
    }
}
