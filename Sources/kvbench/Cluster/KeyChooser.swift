import Glibc

/// Chooses the key for each request; keys are identified by number.
struct KeyChooser {
    enum Order: String, CaseIterable, Sendable {
        /// All keys are equally likely.
        case uniform
        /// A few hot keys, scattered over the key range, get most requests (Zipf exponent 0.99, as in YCSB).
        case zipfian
        /// Keys are used in ascending order.
        case sequential
    }

    struct Settings: Sendable {
        var order: Order
        var count: UInt64
        /// The key length; a key is longer if its number does not fit.
        var bytes: Int
    }

    private let settings: Settings
    private var next: UInt64
    private let step: UInt64
    private let zipf: Zipf?

    /// Creates a key chooser for one thread.
    ///
    /// For sequential order, `step` is the number of threads and `start` is this thread's number.
    init(_ settings: Settings, start: UInt64, step: UInt64) {
        self.settings = settings
        next = start
        self.step = step
        zipf = settings.order == .zipfian ? Zipf(count: settings.count) : nil
    }

    /// Returns the number of the next key, in `0..<settings.count`.
    @inline(__always)
    mutating func draw(_ random: UInt64) -> UInt64 {
        switch settings.order {
        case .uniform: return random % settings.count
        case .sequential:
            defer { next += step }
            return next % settings.count
        case .zipfian:
            // Hashes the rank, so that the hot keys are not adjacent.
            return mixed(zipf?.rank(random: random) ?? 0) % settings.count
        }
    }

    /// Writes `key:` and the zero-padded number as a bulk string.
    func append(_ number: UInt64, to queue: ByteQueue) {
        let width = max(1, settings.bytes - 4)
        let digits = max(width, decimalDigits(number))
        queue.append("$")
        queue.append(decimal: UInt64(digits + 4))
        queue.append("\r\nkey:")
        queue.append(decimal: number, width: width)
        queue.append("\r\n")
    }
}

@inline(__always)
func decimalDigits(_ number: UInt64) -> Int {
    var (rest, digits) = (number / 10, 1)
    while rest > 0 {
        rest /= 10
        digits += 1
    }
    return digits
}

/// Draws Zipf-distributed ranks.
///
/// The method is from Gray et al., "Quickly generating billion-record synthetic databases" (1994).
struct Zipf {
    private static let theta = 0.99
    private var count: UInt64
    /// The sum of the weights of all ranks.
    private var zeta: Double
    private var eta = 0.0

    init(count: UInt64) {
        self.init(count: 1, zeta: 1)
        grow(to: count)
    }

    /// Takes a precomputed `zeta`, for a count that is too large to sum over.
    init(count: UInt64, zeta: Double) {
        self.count = count
        self.zeta = zeta
        updateEta()
    }

    /// Extends the distribution to `newCount` ranks; the cost is linear in the number of ranks added.
    mutating func grow(to newCount: UInt64) {
        guard newCount > count else { return }
        for rank in (count + 1)...newCount { zeta += 1 / pow(Double(rank), Self.theta) }
        count = newCount
        updateEta()
    }

    private mutating func updateEta() {
        let two = 1 + 1 / pow(2, Self.theta)
        eta = (1 - pow(2 / Double(count), 1 - Self.theta)) / (1 - two / zeta)
    }

    func rank(random: UInt64) -> UInt64 { rank(Double(random >> 11) * 0x1p-53) }

    /// Maps a uniform number in [0, 1) to a rank; rank 0 is the most frequent.
    func rank(_ uniform: Double) -> UInt64 {
        let scaled = uniform * zeta
        if scaled < 1 { return 0 }
        if scaled < 1 + pow(0.5, Self.theta) { return 1 }
        let share = pow(eta * uniform - eta + 1, 1 / (1 - Self.theta))
        return UInt64(max(0, min(Double(count - 1), Double(count) * share)))
    }
}

/// The SplitMix64 pseudorandom generator.
struct SplitMix {
    private var state: UInt64

    init(seed: UInt64) { state = seed }

    @inline(__always)
    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return mixed(state)
    }
}

/// A hash in which every output bit depends on every input bit.
@inline(__always)
func mixed(_ number: UInt64) -> UInt64 {
    var result = number
    result = (result ^ (result >> 30)) &* 0xbf58_476d_1ce4_e5b9
    result = (result ^ (result >> 27)) &* 0x94d0_49bb_1331_11eb
    return result ^ (result >> 31)
}
