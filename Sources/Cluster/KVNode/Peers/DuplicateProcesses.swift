import KVBase
import KVTransport

/// Processes that say they are a node of which another process is connected: its host was started anew, or there are two of it.
///
///     calls while the other is connected ──▶ waits: the other may be gone without its connection having noticed
///     … and the other is still connected when that would have been noticed long ago ──▶ a copy, which is told so
///
/// A copy is refused for as long as it calls, so that it never takes the place of the original while that one is restarted.
struct DuplicateProcesses {
    /// What becomes of a process that calls.
    enum Judgement: Equatable {
        /// It is the only one.
        case alone
        /// The other one may be gone: it is to call again.
        case waits
        /// It is a copy of a node that runs.
        case copy
    }

    private struct Key: Hashable {
        let node: NodeID
        let process: UInt64
    }

    private struct Caller {
        var hello: PeerHello
        /// The process that is connected meanwhile.
        var original: PeerHello
        var calledAt: UInt64
        /// For how long it has called while that one was connected, in nanoseconds.
        var calledFor: UInt64 = 0
        var isCopy = false
    }

    /// It calls again within a second: what is longer was a pause, of this node perhaps, in which no connection was watched.
    private static let stepNanosecondsMax: UInt64 = 1_000_000_000
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// Callers say themselves who they are.
    private static let countMax = 64

    /// How long a connection may stand whose other end is gone, and as long again.
    let proofNanoseconds: UInt64
    private var callers: [Key: Caller] = [:]

    /// Nobody called; connections on which nothing arrives are closed after `idleNanoseconds`.
    init(idleNanoseconds: UInt64) { proofNanoseconds = 2 * idleNanoseconds + 1_000_000_000 }

    /// A process calls as a node; `connected` is what the one said that is connected as that node.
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
        // Those of older versions all look the same: one that was told so could never come back.
        caller.isCopy = caller.calledFor >= proofNanoseconds && hello.process != 0
        if callers[key] != nil || callers.count < Self.countMax { callers[key] = caller }
        return caller.isCopy ? .copy : .waits
    }

    /// The nodes that run twice, with where the one is that goes on and where its copy.
    func copies(now: UInt64) -> [(node: NodeID, original: String, copy: String)] {
        callers.values.filter { $0.isCopy && now < $0.calledAt + Self.memoryNanoseconds }
            .ordered { ($0.hello.node.rawValue, $0.hello.process) < ($1.hello.node.rawValue, $1.hello.process) }
            .map { caller in
                let locations = Self.locations(caller.original, caller.hello)
                return (caller.hello.node, locations.0, locations.1)
            }
    }

    /// Where two processes are, by what tells them apart: a copy of a machine may say the same of itself as the original.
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
