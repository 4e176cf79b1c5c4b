package import KVBase
import KVTransport

/// Decides whether a second process with a connected node's id is a restart or a copy.
///
/// The new process must wait at first, because the old connection may be dead. If that connection outlasts
/// `proofNanoseconds`, the new process is a copy.
///
/// A copy is refused for as long as it keeps connecting, so it cannot replace the original during a restart.
package struct DuplicateProcesses {
    enum Judgement: Equatable {
        /// No other process is connected as this node.
        case alone
        /// The new process must retry later, because it is not yet known whether the connected process is still alive.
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
        /// How long this process has kept trying to connect while the original process was connected, in nanoseconds.
        var calledFor: UInt64 = 0
        var isCopy = false
    }

    /// The maximum time that one interval between connection attempts can add to `Caller.calledFor`.
    ///
    /// A refused process retries within a second. A longer interval may mean that this node was paused, and so had no
    /// chance to notice a dead connection.
    private static let stepNanosecondsMax: UInt64 = 1_000_000_000
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// The maximum number of connecting processes to track.
    ///
    /// A limit is needed because a process can claim any id.
    private static let countMax = 64

    /// How long two processes must coexist before the newer process counts as a copy.
    ///
    /// This is more than twice the time that the transport needs to detect a dead connection.
    let proofNanoseconds: UInt64
    private var callers: [Key: Caller] = [:]

    /// Creates a tracker that knows no processes yet.
    ///
    /// `idleNanoseconds` is the time after which the transport closes a silent connection.
    init(idleNanoseconds: UInt64) { proofNanoseconds = 2 * idleNanoseconds + 1_000_000_000 }

    /// Decides whether a connecting process is a duplicate.
    ///
    /// `connected` is the handshake message of the process that is already connected with the same node id, if any.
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
        // A process without an id cannot be told from the real node after a restart.
        caller.isCopy = caller.calledFor >= proofNanoseconds && hello.process != 0
        if callers[key] != nil || callers.count < Self.countMax { callers[key] = caller }
        return caller.isCopy ? .copy : .waits
    }

    /// The nodes for which two processes are running, with the addresses of the original process and of the copy.
    package func copies(now: UInt64) -> [(node: NodeID, original: String, copy: String)] {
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
