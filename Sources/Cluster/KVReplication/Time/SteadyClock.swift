package import KVEnvironment
import Synchronization

/// A host's clock, with the wall time corrected by `SteadyTime`.
package final class SteadyClock: Clock {
    private let host: any Clock
    private let offset: Atomic<Int64>

    /// Starts with the host's wall time.
    package init(_ host: any Clock) {
        self.host = host
        offset = Atomic(Self.offset(of: host))
    }

    /// Wall time minus monotonic time, in milliseconds.
    package static func offset(of clock: any Clock) -> Int64 {
        Int64(clamping: clock.wallMilliseconds) - Int64(clamping: clock.monotonicNanoseconds / 1_000_000)
    }

    /// The host's wall time minus monotonic time, in milliseconds.
    package var hostOffset: Int64 { Self.offset(of: host) }

    /// Sets wall time to monotonic time plus `offset` milliseconds.
    package func set(_ offset: Int64) { self.offset.store(offset, ordering: .relaxed) }

    package var monotonicNanoseconds: UInt64 { host.monotonicNanoseconds }

    package var wallMilliseconds: UInt64 {
        UInt64(clamping: Int64(clamping: monotonicNanoseconds / 1_000_000) + offset.load(ordering: .relaxed))
    }
}
