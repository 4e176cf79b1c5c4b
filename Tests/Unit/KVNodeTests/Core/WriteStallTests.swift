import Testing

@testable import KVNodeCore

@Suite struct WriteStallTests {
    /// Whether the stall counts as lasting after these alternating stalled and free periods.
    ///
    /// Durations are in ticks of 10 ms.
    private func isLasting(after spans: [(stalled: Int, free: Int)]) -> Bool {
        var stall = WriteStall()
        let ticks: [Bool] = spans.flatMap { span in (0..<span.stalled + span.free).map { $0 < span.stalled } }
        for (tick, isStalled) in ticks.enumerated() {
            stall.observe(isStalled: isStalled, at: UInt64(tick + 900) * 10_000_000)
        }
        return stall.isLasting
    }

    @Test func `a second of stall raises the alarm, and two free seconds clear it`() {
        #expect(!isLasting(after: [(90, 0)]) && isLasting(after: [(110, 0)]))
        #expect(isLasting(after: [(6_000, 190)]) && !isLasting(after: [(6_000, 210)]))
    }

    @Test func `short stalls count only if they are frequent`() {
        #expect(isLasting(after: Array(repeating: (20, 5), count: 20)))
        #expect(!isLasting(after: Array(repeating: (20, 80), count: 20)))
    }
}
