/// Slows a leader's writes as flushes or compactions fall behind, so that many short waits replace a long stall.
///
/// The allowed rate falls with the square of the remaining room, and so settles at the rate that the storage sustains.
struct WritePace {
    /// Up to this `Tablet.pressure`, the storage keeps up and writes are not paced.
    private static let pressureMin = 0.5
    private static let bytesPerSecondMax = 400e6
    private static let bytesPerSecondMin = 16e6
    /// The longest wait that earlier writes can cause, and the most idle time that later writes can make up for.
    private static let spanNanoseconds: UInt64 = 20_000_000

    /// Nil while writes are not paced.
    private var bytesPerSecond: Double?
    /// When the writes so far would have ended at the allowed rate, in monotonic nanoseconds.
    private var busyUntil: UInt64 = 0

    mutating func measured(pressure: Double) {
        let room = (1 - pressure) / (1 - Self.pressureMin)
        bytesPerSecond = room < 1 ? max(Self.bytesPerSecondMin, Self.bytesPerSecondMax * room * room) : nil
    }

    func allowsWrite(at now: @autoclosure () -> UInt64) -> Bool { bytesPerSecond == nil || now() >= busyUntil }

    mutating func wrote(bytes: Int, at now: @autoclosure () -> UInt64) {
        guard let bytesPerSecond else { return }
        let now = now()
        let start = max(busyUntil, now - min(now, Self.spanNanoseconds))
        busyUntil = min(start + UInt64(Double(bytes) * 1e9 / bytesPerSecond), now + Self.spanNanoseconds)
    }
}
