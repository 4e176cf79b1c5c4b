/// The registers of one HyperLogLog or of a union, unpacked to one byte per register.
struct Registers {
    /// The value of each register, which is always below 64.
    private(set) var values = [UInt8](repeating: 0, count: HyperLogLogFormat.registerCount)

    @inline(__always)
    mutating func raise(_ index: Int, to value: UInt8) { values[index] = max(values[index], value) }

    /// Estimates the number of distinct elements with Otmar Ertl's improved estimator (arXiv:1702.01284).
    ///
    /// It uses the same order of operations as Redis, so that rounding is identical.
    var estimate: Int64 {
        var histogram = [Int](repeating: 0, count: 64)
        for value in values { histogram[Int(value)] += 1 }
        let count = Double(values.count)
        var sum = count * Self.tau((count - Double(histogram[HyperLogLogFormat.rankMax])) / count)
        for rank in (1..<HyperLogLogFormat.rankMax).reversed() { sum = (sum + Double(histogram[rank])) / 2 }
        sum += count * Self.sigma(Double(histogram[0]) / count)
        // The constant is 1 / (2 ln 2). The result overflows only if a client forged the registers; Redis returns
        // `Int64.min` in that case too.
        return Int64(exactly: (0.721_347_520_444_481_703_680 * count * count / sum).rounded()) ?? .min
    }

    /// The σ function of Ertl's estimator, which corrects the estimate for the fraction of registers that are still
    /// zero.
    private static func sigma(_ share: Double) -> Double {
        guard share < 1 else { return .infinity }
        var (power, weight, sum) = (share, 1.0, share)
        while true {
            power *= power
            let next = sum + power * weight
            if next == sum { return sum }
            (sum, weight) = (next, weight * 2)
        }
    }

    /// The τ function of Ertl's estimator, which corrects the estimate for registers that have reached their maximum
    /// value.
    ///
    /// `share` is the fraction of registers that are below that maximum.
    private static func tau(_ share: Double) -> Double {
        guard share > 0, share < 1 else { return 0 }
        var (root, weight, sum) = (share, 0.5, 1 - share)
        while true {
            root.formSquareRoot()
            let next = sum - (1 - root) * (1 - root) * weight
            if next == sum { return sum / 3 }
            (sum, weight) = (next, weight / 2)
        }
    }
}
