/// The clock and the random seeds for a script that runs at the coordinator.
///
/// The coordinator may run a script several times, in *passes*, and the seeds must be the same in every pass.
struct PassInputs {
    /// The time in milliseconds since 1970.
    let time: UInt64
    private var state: UInt64

    init(time: UInt64, seed: UInt64) { (self.time, state) = (time, seed) }

    /// Returns the next number of the SplitMix64 sequence.
    mutating func nextSeed() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var bits = (state ^ state >> 30) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ bits >> 27) &* 0x94d0_49bb_1331_11eb
        return bits ^ bits >> 31
    }
}
