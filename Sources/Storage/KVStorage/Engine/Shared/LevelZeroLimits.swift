/// The numbers of level-0 tables at which a compaction starts, backpressure starts, and writes stop.
package struct LevelZeroLimits: Sendable, Equatable {
    let compactAt: Int
    let slowAt: Int
    let stopAt: Int

    package init(compactAt: Int, slowAt: Int, stopAt: Int) {
        (self.compactAt, self.slowAt, self.stopAt) = (compactAt, slowAt, stopAt)
    }

    /// The limits in one word, which writers can read without a lock.
    var packed: UInt64 { [compactAt, slowAt, stopAt].reduce(0) { $0 << 16 | UInt64(UInt16(clamping: $1)) } }

    init?(packed: UInt64) {
        guard packed != 0 else { return nil }
        self.init(compactAt: Int(packed >> 32), slowAt: Int(packed >> 16 & 0xffff), stopAt: Int(packed & 0xffff))
    }
}
