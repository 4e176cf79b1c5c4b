import KVBase
import KVTransport

/// Decides whether a second process with a connected node's id is a restart or a copy.
///
/// The new process must wait at first, because the old connection may be dead. If that connection outlasts
/// `proofNanoseconds`, the new process is a copy.
///
/// A copy is refused for as long as it keeps connecting, so it cannot replace the original during a restart.
struct DuplicateProcesses {
    /// The decision about a connecting process.
    enum Judgement: Equatable {
        /// No other process is connected as this node.
        case alone
        /// The connected process may be dead, so the new process must try again.
        case waits
        /// The new process is a copy of a running node.
        case copy
    }

    private struct Key: Hashable {
        let node: NodeID
        let process: UInt64
    }

    private struct Caller {
        var hello: PeerHello
        /// The process that is already connected under the same id.
        var original: PeerHello
        var calledAt: UInt64
        /// How long the caller has been trying while `original` was connected, in nanoseconds.
        var calledFor: UInt64 = 0
        var isCopy = false
    }

    /// Caps how much the gap between two connection attempts adds to `calledFor`.
    ///
    /// Callers retry within a second. A longer gap may mean that this node was paused and could not notice a dead
    /// connection.
    private static let stepNanosecondsMax: UInt64 = 1_000_000_000
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// Bounds the table, because callers can claim any id.
    private static let countMax = 64

    /// How long two processes must coexist before the newer process counts as a copy.
    ///
    /// This is more than twice the time that the transport needs to detect a dead connection.
    let proofNanoseconds: UInt64
    private var callers: [Key: Caller] = [:]

    /// `idleNanoseconds` is the time after which the transport closes a silent connection.
    init(idleNanoseconds: UInt64) { proofNanoseconds = 2 * idleNanoseconds + 1_000_000_000 }

    /// Judges a connecting process; `connected` is the hello of the process that already uses the same node id.
    mutating func judge(_ hello: PeerHello, connected: PeerHello?, now: UInt64) -> Judgement {
        callers = callers.filter { now < $0.value.calledAt + Self.memoryNanoseconds }
        let key = Key(node: hello.node, process: hello.process)
        if callers[key]?.isCopy == true {
            callers[key]?.calledAt = now
            return .copy
        }
        guard let connected, connected.process != hello.process else {
            callers[key] = nil
            return .alone
        }
        let known = callers[key].flatMap { $0.original.process == connected.process ? $0 : nil }
        var caller = known ?? Caller(hello: hello, original: connected, calledAt: now)
        caller.calledFor += min(now - caller.calledAt, Self.stepNanosecondsMax)
        caller.calledAt = now
        // Older versions all send process id 0, so marking one as a copy would also lock out its restarts.
        caller.isCopy = caller.calledFor >= proofNanoseconds && hello.process != 0
        if callers[key] != nil || callers.count < Self.countMax { callers[key] = caller }
        return caller.isCopy ? .copy : .waits
    }

    /// The nodes that run twice, with the addresses of the original and the copy.
    func copies(now: UInt64) -> [(node: NodeID, original: String, copy: String)] {
        callers.values.filter { $0.isCopy && now < $0.calledAt + Self.memoryNanoseconds }
            .ordered { ($0.hello.node.rawValue, $0.hello.process) < ($1.hello.node.rawValue, $1.hello.process) }
            .map { caller in
                let locations = Self.locations(caller.original, caller.hello)
                return (caller.hello.node, locations.0, locations.1)
            }
    }

    /// Returns addresses that tell two processes apart; the peer address alone may be identical on a cloned machine.
    private static func locations(_ one: PeerHello, _ other: PeerHello) -> (String, String) {
        let (here, there) = (one.addresses["peer"] ?? "?", other.addresses["peer"] ?? "?")
        if here != there { return (here, there) }
        if one.source != other.source {
            return ("\(here), connecting from \(one.source)", "\(there), connecting from \(other.source)")
        }
        for server in ["http", "resp", "grpc"] {
            if let own = one.addresses[server], let its = other.addresses[server], own != its {
                return ("\(own) (\(server))", "\(its) (\(server))")
            }
        }
        return (here, there)
    }
}
