import NIOCore
import Synchronization

/// Limits how many log lines of one kind are written each second, so that logging does not add to an overload.
package final class LogLineLimit: Sendable {
    private static let linesPerSecond = 10

    private let state = Mutex<(second: UInt64, count: Int)>((0, 0))

    package init() {}

    /// Counts a line, and returns whether it may be written.
    package func admit() -> Bool { admit(inSecond: NIODeadline.now().uptimeNanoseconds / 1_000_000_000) }

    package func admit(inSecond second: UInt64) -> Bool {
        state.withLock { state in
            if second > state.second { state = (second, 0) }
            state.count += 1
            return state.count <= Self.linesPerSecond
        }
    }
}
