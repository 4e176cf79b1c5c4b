import KVAdminModel
import KVService
import NIOCore
import Synchronization

/// Implements `maxmemory`: if this node stores more data than the limit, its Redis clients cannot add more.
///
/// The data is measured once a second, and only while a limit is set. Writes only check a flag.
final class DataLimit: Sendable {
    static let interval = TimeAmount.seconds(1)
    private static let units: [Substring: UInt64] = [
        "": 1, "b": 1, "k": 1_000, "kb": 1 << 10, "m": 1_000_000, "mb": 1 << 20, "g": 1_000_000_000, "gb": 1 << 30,
    ]

    private struct State {
        var bytesMax: UInt64 = 0
        var timer: RepeatedTask?
    }

    /// Whether the data size exceeds the limit; written only while `state` is locked.
    private let exceeded = Atomic(false)
    private let state = Mutex(State())

    var isExceeded: Bool { exceeded.load(ordering: .relaxed) }
    /// The maximum size of the data in bytes, or 0 for no limit.
    var bytesMax: UInt64 { state.withLock { $0.bytesMax } }

    /// Reads a size as Redis writes it, such as `100mb`; nil if it is malformed or too large.
    static func bytes(in text: String) -> UInt64? {
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        guard let number = UInt64(digits), let unit = units[text.lowercased().dropFirst(digits.count)] else {
            return nil
        }
        let (bytes, overflows) = number.multipliedReportingOverflow(by: unit)
        return overflows ? nil : bytes
    }

    /// Changes the limit; a new limit takes effect with the next measurement.
    func set(_ bytesMax: UInt64, for shared: RESPShared, on loop: any EventLoop) {
        let timer =
            bytesMax == 0
            ? nil
            : loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] task in
                if shared.isStopping { task.cancel() } else { shared.service.status { [self] in measure($0) } }
            }
        let earlier = state.withLock { state in
            if bytesMax == 0 { exceeded.store(false, ordering: .relaxed) }
            return exchange(&state, with: State(bytesMax: bytesMax, timer: timer)).timer
        }
        earlier?.cancel()
    }

    /// Compares the node's data with the limit.
    func measure(_ status: NodeStatus) {
        state.withLock { state in
            exceeded.store(state.bytesMax > 0 && status.storage.dataBytes > state.bytesMax, ordering: .relaxed)
        }
    }
}
