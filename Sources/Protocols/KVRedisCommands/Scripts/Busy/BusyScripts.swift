import Dispatch
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Implements `busy-reply-threshold`, and tracks the scripts of this node's clients that have exceeded it.
///
/// See docs/design/scripts.md, "Long scripts".
final class BusyScripts: Sendable {
    static let settings = ["busy-reply-threshold", "lua-time-limit"]
    /// The default value of `busy-reply-threshold`.
    ///
    /// No script reaches this threshold, because the ordinary script limits end it sooner. The setting has an effect
    /// only if it is lowered.
    static let defaultMilliseconds: Int64 = 5_000

    private static let killService = "kill-script"
    /// How many tickets of killed scripts a node remembers; a script needs its own only until it ends.
    private static let killedMax = 256

    private struct State {
        /// The script that is running on the dedicated thread.
        var onThread: WatchedScript?
        /// The scripts that have passed the threshold; a connection has at most one.
        var overdue: [ObjectIdentifier: WatchedScript] = [:]
        /// The tickets that were killed at any node, oldest first.
        var killed: [UInt64] = []
        /// The KILL commands that wait for the end of a script, by its ticket.
        var killers: [UInt64: [@Sendable (_ wasKilled: Bool) -> Void]] = [:]
        var isStopping = false
        var whenThreadIsFree: [CheckedContinuation<Void, Never>] = []

        var running: WatchedScript? { onThread ?? overdue.values.first }

        mutating func noteKilled(_ ticket: UInt64) { killed = killed.suffix(BusyScripts.killedMax - 1) + [ticket] }
    }

    private let milliseconds = Atomic(defaultMilliseconds)
    private let state = Mutex(State())
    private let restraints: Restraints
    private let thread = DispatchQueue(label: "long-script")

    init(_ restraints: Restraints) { self.restraints = restraints }

    /// How long a script may run before other clients get BUSY errors; nil if they never do.
    var threshold: TimeAmount? {
        let milliseconds = milliseconds.load(ordering: .relaxed)
        return (1..<Self.defaultMilliseconds).contains(milliseconds) ? .milliseconds(milliseconds) : nil
    }

    var settingValues: [(String, String)] { Self.settings.map { ($0, String(milliseconds.load(ordering: .relaxed))) } }

    func setThreshold(milliseconds value: Int64) { milliseconds.store(value, ordering: .relaxed) }

    /// The script that KILL and FUNCTION STATS refer to.
    var running: WatchedScript? { state.withLock { $0.running } }

    /// Makes the node answer other commands with BUSY until `end` is called for this script.
    func markOverdue(_ script: WatchedScript) {
        change { $0.overdue[ObjectIdentifier(script)] = script }
    }

    /// Runs `work` on the dedicated thread, which stays reserved until `leaveThread` is called.
    /// - Returns: false if another script is using the thread, or if the node is stopping.
    func runOnThread(_ script: WatchedScript, _ work: @escaping @Sendable () -> Void) -> Bool {
        let isFree = state.withLock { state in
            guard state.onThread == nil, !state.isStopping else { return false }
            state.onThread = script
            return true
        }
        if isFree { thread.async(execute: work) }
        return isFree
    }

    func leaveThread() {
        let waiting = state.withLock { state in
            state.onThread = nil
            return exchange(&state.whenThreadIsFree, with: [])
        }
        for continuation in waiting { continuation.resume() }
    }

    /// Stops tracking a script, and tells the KILL commands that wait for it whether it has ended without effect.
    func end(_ script: WatchedScript, wasKilled: Bool) {
        let killers = change { state in
            state.overdue[ObjectIdentifier(script)] = nil
            return state.killers.removeValue(forKey: script.ticket) ?? []
        }
        for killer in killers { killer(wasKilled) }
    }

    // MARK: Killing

    var isStopping: Bool { state.withLock(\.isStopping) }

    func isKilled(_ ticket: UInt64) -> Bool { state.withLock { $0.killed.contains(ticket) } }

    /// Asks every node to end a script, because any of them may run it next.
    ///
    /// `completion` gets the script's own outcome, so a script never takes effect after KILL has answered OK.
    func kill(
        _ script: WatchedScript,
        in cluster: (any ClusterService)?,
        completion: @escaping @Sendable (_ wasKilled: Bool) -> Void
    ) {
        let isRunning = state.withLock { state in
            guard state.onThread === script || state.overdue[ObjectIdentifier(script)] != nil else { return false }
            state.noteKilled(script.ticket)
            state.killers[script.ticket, default: []].append(completion)
            return true
        }
        guard isRunning else { return completion(false) }
        cluster?.callAll(Self.killService, [UInt8](fields: script.ticket)) { _ in }
    }

    func acceptKills(through cluster: any ClusterService) {
        cluster.serve(Self.killService) { [self] question, _, reply in
            guard let ticket = try? ByteReader.decodeVarint(question) as UInt64 else {
                return reply(.failure(ServiceError(.badRequest, "the ticket of a script cannot be decoded")))
            }
            state.withLock { $0.noteKilled(ticket) }
            reply(.success([]))
        }
    }

    /// Cancels the script on the dedicated thread, and waits for it to end.
    ///
    /// The event loop must keep running until then to deliver the script's answer.
    func stop() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isFree = state.withLock { state in
                state.isStopping = true
                if state.onThread != nil { state.whenThreadIsFree.append(continuation) }
                return state.onThread == nil
            }
            if isFree { continuation.resume() }
        }
    }

    private func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        state.withLock { state in
            defer { restraints.set(.busyScript, !state.overdue.isEmpty) }
            return body(&state)
        }
    }
}
