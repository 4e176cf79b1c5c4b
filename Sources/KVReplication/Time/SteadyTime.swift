import KVBase
package import KVEnvironment
import Synchronization

/// Decides what a node takes for real time: it passes as steadily as the monotonic clock does, and follows wall clocks with care.
///
/// | known | then |
/// |---|---|
/// | a majority of the cluster's clocks agree | it follows them: slowly, or immediately if it is further off than the tolerance |
/// | all known clocks agree, but they are no majority; or the node is alone | it follows the own clock slowly; a jump only after ten minutes |
/// | the known clocks disagree, and a majority confirmed its time earlier | it follows none |
/// | the known clocks disagree, and nothing confirmed its time | it takes the clock that is nearest to the last logged time |
///
/// So a clock that jumps and is set right soon after changes nothing.
package struct SteadyTime: Sendable {
    /// Real time minus monotonic time, in milliseconds.
    package private(set) var offset: Int64
    /// Until when the offset was adjusted, in monotonic nanoseconds.
    private var adjustedAt: UInt64
    /// Whether it follows a majority, rather than the own clock.
    private var followsMajority = false
    /// Where the own clock jumped to, and when.
    private var jump: (offset: Int64, since: UInt64)?
    /// The offset of a clock that continues from the last logged time.
    private var loggedOffset = Int64.min

    /// How long the own clock must stay where it jumped to before it is believed.
    private static let jumpNanosecondsMin: UInt64 = 600_000_000_000
    /// Small differences are made up for by a hundredth of the time that passes.
    private static let slewDivisor: UInt64 = 100
    private static let adjustNanosecondsMin: UInt64 = 1_000_000_000

    /// At the start the own clock is believed; `own` is what it shows minus monotonic time, in milliseconds.
    package init(own: Int64, now: UInt64) {
        offset = own
        adjustedAt = now
    }

    /// Notes a time that the log holds, in milliseconds since 1970.
    package mutating func noteLogged(_ time: UInt64, now: UInt64) {
        let logged = Int64(clamping: time) - Int64(clamping: now / 1_000_000)
        loggedOffset = max(loggedOffset, logged)
    }

    /// Takes a comparison of clocks that were read as wall time minus this host's monotonic time.
    package mutating func observe(_ clocks: ClockComparison, own: Int64, now: UInt64) {
        if let majority = clocks.majority {
            jump = nil
            let isFirst = !followsMajority
            followsMajority = true
            if isFirst || isFar(majority) { return set(majority, now) }
            adjust(toward: majority, now)
        } else if !clocks.isUnanimous {
            set(followsMajority ? offset : nearestToLog(of: clocks), now)
        } else if isFar(own) {
            followOwnJump(own, now)
        } else {
            jump = nil
            adjust(toward: own, now)
        }
    }

    /// Without a majority, the log is the only other witness.
    ///
    /// The nearest clock makes the smallest jump, so it puts the fewest keys at risk.
    private func nearestToLog(of clocks: ClockComparison) -> Int64 {
        func distance(_ clock: Int64) -> UInt128 { (Int128(clock) - Int128(loggedOffset)).magnitude }
        let nearest = clocks.readings.reduce(offset) { distance($1) < distance($0) ? $1 : $0 }
        // Readings jitter with the network; following each one would make time creep.
        return isFar(nearest) ? nearest : offset
    }

    private mutating func followOwnJump(_ own: Int64, _ now: UInt64) {
        adjustedAt = now
        guard let jump, (own - jump.offset).magnitude <= ClockComparison.toleranceMilliseconds else {
            self.jump = (own, now)
            return
        }
        guard now - jump.since >= Self.jumpNanosecondsMin else { return }
        followsMajority = false
        set(own, now)
    }

    private func isFar(_ other: Int64) -> Bool { (other - offset).magnitude > ClockComparison.toleranceMilliseconds }

    private mutating func set(_ new: Int64, _ now: UInt64) {
        offset = new
        adjustedAt = now
        jump = nil
    }

    private mutating func adjust(toward target: Int64, _ now: UInt64) {
        let passed = now - min(now, adjustedAt)
        guard passed >= Self.adjustNanosecondsMin else { return }
        adjustedAt = now
        let most = Int64(clamping: passed / Self.slewDivisor / 1_000_000)
        offset += min(max(target - offset, -most), most)
    }
}

/// A host's clock as its node believes it: the wall time is that of `SteadyTime`.
package final class SteadyClock: Clock {
    private let host: any Clock
    private let offset: Atomic<Int64>

    /// A clock that shows what the host's shows until it is told otherwise.
    package init(_ host: any Clock) {
        self.host = host
        offset = Atomic(Self.offset(of: host))
    }

    /// Wall time minus monotonic time, in milliseconds.
    package static func offset(of clock: any Clock) -> Int64 {
        Int64(clamping: clock.wallMilliseconds) - Int64(clamping: clock.monotonicNanoseconds / 1_000_000)
    }

    /// What the host's wall clock shows minus monotonic time, in milliseconds.
    package var hostOffset: Int64 { Self.offset(of: host) }

    /// Shows this many milliseconds beyond monotonic time from now on.
    package func set(_ offset: Int64) { self.offset.store(offset, ordering: .relaxed) }

    package var monotonicNanoseconds: UInt64 { host.monotonicNanoseconds }

    package var wallMilliseconds: UInt64 {
        UInt64(clamping: Int64(clamping: monotonicNanoseconds / 1_000_000) + offset.load(ordering: .relaxed))
    }
}
