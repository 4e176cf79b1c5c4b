import Glibc

/// Reserves file descriptors for the node's own files; a node that cannot open its log has to stop.
package enum DescriptorReserve {
    /// The kind of caller that a listener serves; this determines how much of the reserve the listener may use.
    package enum Callers: Sendable {
        /// Clients may not use the reserve.
        case clients
        /// Health checks, Prometheus and administrators may use half of the reserve.
        case operators
        /// Peers may use the whole reserve.
        case nodes
    }

    private static let countMax = 1_024

    /// The size of the reserve: a quarter of `all` descriptors, at most 1,024.
    package static func count(of all: Int) -> Int { min(countMax, all / 4) }

    /// Whether too few descriptors are left to accept another connection from `callers`.
    ///
    /// The system allocates the lowest free descriptor, so a new descriptor's number shows how many are in use.
    /// Thread-safe.
    package static func isReached(by callers: Callers) -> Bool {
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
