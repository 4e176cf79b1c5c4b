import Dispatch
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

    private struct State {
        /// The script that is running on the dedicated thread.
        ///
        /// Only this script can be killed.
        var onThread: WatchedScript?
        /// The scripts that have passed the threshold; a connection has at most one.
        var overdue: [ObjectIdentifier: WatchedScript] = [:]
        var isStopping = false
        var whenThreadIsFree: [CheckedContinuation<Void, Never>] = []

        var killable: WatchedScript? { onThread.flatMap { $0.isCancelled ? nil : $0 } }
        var running: WatchedScript? { killable ?? overdue.values.first }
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
        change { if !script.isCancelled { $0.overdue[ObjectIdentifier(script)] = script } }
    }

    /// Runs `work` on the dedicated thread, which stays reserved until `end` is called for this script.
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

    /// Stops tracking a script, which can then no longer be cancelled.
    func end(_ script: WatchedScript) {
        let waiting = change { state -> [CheckedContinuation<Void, Never>] in
            state.overdue[ObjectIdentifier(script)] = nil
            guard state.onThread === script else { return [] }
            state.onThread = nil
            return exchange(&state.whenThreadIsFree, with: [])
        }
        for continuation in waiting { continuation.resume() }
    }

    /// Cancels a running script.
    ///
    /// Returns false if the script has already ended, or was sent to a leader.
    func kill(_ script: WatchedScript) -> Bool {
        change { state in
            guard state.killable === script else { return false }
            script.cancel(.killed)
            state.overdue[ObjectIdentifier(script)] = nil
            return true
        }
    }

    /// Cancels the script on the dedicated thread, and waits for it to end.
    ///
    /// The event loop must keep running until then to deliver the script's answer.
    func stop() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isFree = state.withLock { state in
                state.isStopping = true
                state.killable?.cancel(.nodeStopping)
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
