import Synchronization

/// Runs scripts on any thread, using a pool of Lua states that cache compiled code.
///
/// A run leaves nothing in a state that a later script could see. See docs/design/scripts.md.
package final class ScriptEngine: Sendable {
    /// The maximum number of idle Lua states in the pool.
    ///
    /// If the pool is full, a state is closed after its run.
    static let idleStatesMax = 8
    /// A Lua state is closed if it uses more memory than this after a run.
    ///
    /// This also limits its cache of compiled code.
    static let idleBytesMax = 8 << 20

    private let version: String
    private let idle = Mutex<[LuaHandle]>([])

    /// An engine whose scripts see this version of Redis, such as `7.4.0`.
    package init(redisVersion: String) { version = redisVersion }

    /// Runs a job on the caller's thread.
    ///
    /// Without a delegate, the script is interrupted if it calls the server.
    package func run(_ job: ScriptJob, _ delegate: (any ScriptDelegate)? = nil) -> ScriptResult {
        guard let state = idle.withLock({ $0.popLast() }) ?? LuaHandle(redisVersion: version) else {
            return .exceeded(.memory, line: 0)
        }
        let result = state.run(job, delegate)
        if case .exceeded = result { return result }
        guard state.byteCount <= Self.idleBytesMax else { return result }
        idle.withLock { if $0.count < Self.idleStatesMax { $0.append(state) } }
        return result
    }

    /// The memory used by idle Lua states, in bytes.
    package var idleByteCount: Int { idle.withLock { $0.reduce(0) { $0 + $1.byteCount } } }

    /// Closes all idle Lua states.
    package func removeAll() { _ = takeIdleStates() }

    /// Removes and returns the idle Lua states.
    ///
    /// Each state is closed on the thread that drops its last reference.
    package func takeIdleStates() -> [any Sendable] { idle.withLock { exchange(&$0, with: []) } }
}
