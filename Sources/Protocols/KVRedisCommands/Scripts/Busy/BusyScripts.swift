import Dispatch
import NIOCore
import Synchronization

/// The setting `busy-reply-threshold`, and the scripts of this node's clients that have run for longer.
///
/// See docs/design/scripts.md, "Long scripts".
final class BusyScripts: Sendable {
    static let settings = ["busy-reply-threshold", "lua-time-limit"]
    /// Only a lower threshold has an effect, because the ordinary limits end a script before this time.
    static let defaultMilliseconds: Int64 = 5_000

    private struct State {
        /// The one script that has the thread, and that can be killed.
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

    /// Nil if scripts never make the node busy.
    var threshold: TimeAmount? {
        let milliseconds = milliseconds.load(ordering: .relaxed)
        return (1..<Self.defaultMilliseconds).contains(milliseconds) ? .milliseconds(milliseconds) : nil
    }

    var settingValues: [(String, String)] { Self.settings.map { ($0, String(milliseconds.load(ordering: .relaxed))) } }

    func setThreshold(milliseconds value: Int64) { milliseconds.store(value, ordering: .relaxed) }

    /// The script that KILL and FUNCTION STATS refer to.
    var running: WatchedScript? { state.withLock { $0.running } }

    /// Makes the node busy until `end` is called for the script.
    func markOverdue(_ script: WatchedScript) {
        change { if !script.isCancelled { $0.overdue[ObjectIdentifier(script)] = script } }
    }

    /// Calls `work` on the thread, which is taken until `end` is called for the script.
    /// - Returns: false if another script has the thread, or if the node is stopping.
    func runOnThread(_ script: WatchedScript, _ work: @escaping @Sendable () -> Void) -> Bool {
        let isFree = state.withLock { state in
            guard state.onThread == nil, !state.isStopping else { return false }
            state.onThread = script
            return true
        }
        if isFree { thread.async(execute: work) }
        return isFree
    }

    /// Forgets a script; from now on, nothing cancels it.
    func end(_ script: WatchedScript) {
        let waiting = change { state -> [CheckedContinuation<Void, Never>] in
            state.overdue[ObjectIdentifier(script)] = nil
            guard state.onThread === script else { return [] }
            state.onThread = nil
            return exchange(&state.whenThreadIsFree, with: [])
        }
        for continuation in waiting { continuation.resume() }
    }

    /// Cancels a script, and returns false if it has ended or runs at a leader.
    func kill(_ script: WatchedScript) -> Bool {
        change { state in
            guard state.killable === script else { return false }
            script.cancel(.killed)
            state.overdue[ObjectIdentifier(script)] = nil
            return true
        }
    }

    /// Cancels the script on the thread, and waits for it, because its answer needs a running event loop.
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
