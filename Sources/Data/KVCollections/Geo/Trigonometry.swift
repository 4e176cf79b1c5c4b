/// Trigonometric functions that give the same bits on every processor and with every C library.
///
/// Stored rows depend on the results, so any change here is a format change. Only basic IEEE 754 operations are used.
/// Like glibc's, the results are nearly always correctly rounded, so distances nearly always equal Redis's exactly.
enum Trigonometry {
    private static let halfPi = DoubleDouble(0x1.921f_b544_42d1_8p0, plus: 0x1.1a62_6331_45c0_7p-54)

    // Each series is long enough for an error below 2⁻⁶⁴ in the range in which it is used.
    private static let sineSeries = Series(count: 11) { (-1, 2 * $0 * (2 * $0 + 1)) }
    private static let cosineSeries = Series(count: 11) { (-1, 2 * $0 * (2 * $0 - 1)) }
    private static let arcsineSeries = Series(count: 30) { ((2 * $0 - 1) * (2 * $0 - 1), 2 * $0 * (2 * $0 + 1)) }

    /// Returns the sine of an angle.
    ///
    /// - Precondition: the angle's magnitude is at most a few multiples of 2π.
    static func sine(_ radians: Double) -> Double { sine(radians, plusQuarterTurns: 0) }

    /// Returns the cosine of an angle.
    ///
    /// - Precondition: the angle's magnitude is at most a few multiples of 2π.
    static func cosine(_ radians: Double) -> Double { sine(radians, plusQuarterTurns: 1) }

    /// - Precondition: the number is in `0...1`.
    static func arcsine(_ number: Double) -> Double {
        func ofSmall(_ x: DoubleDouble) -> DoubleDouble { x * arcsineSeries.value(at: x * x) }
        if number <= 0.5 { return ofSmall(DoubleDouble(number)).high }
        return (halfPi + DoubleDouble(-2) * ofSmall(DoubleDouble(squareRootOf: (1 - number) / 2))).high
    }

    private static func sine(_ radians: Double, plusQuarterTurns added: Int) -> Double {
        let turns = Int(radians / halfPi.high + (radians < 0 ? -0.5 : 0.5))
        let rest = DoubleDouble(radians) + halfPi * DoubleDouble(Double(-turns))
        let (quadrant, square) = ((turns + added) & 3, rest * rest)
        let value = quadrant.isMultiple(of: 2) ? rest * sineSeries.value(at: square) : cosineSeries.value(at: square)
        return quadrant < 2 ? value.high : -value.high
    }
}

/// A power series whose first coefficient is 1.
private struct Series {
    /// The number of leading terms computed with `DoubleDouble`; the rest are small enough for plain doubles.
    private static let preciseCount = 3

    private var coefficients = [DoubleDouble(1)]

    /// Creates a series with `count` coefficients.
    ///
    /// The `ratio` closure returns the coefficient at an index divided by the previous coefficient.
    init(count: Int, ratio: (_ index: Double) -> (numerator: Double, denominator: Double)) {
        for index in 1..<count {
            let (numerator, denominator) = ratio(Double(index))
            coefficients.append(coefficients[index - 1] * DoubleDouble(numerator) / denominator)
        }
    }

    func value(at x: DoubleDouble) -> DoubleDouble {
        let tail = coefficients[Self.preciseCount...].reversed().reduce(0) { $0 * x.high + $1.high }
        return coefficients[..<Self.preciseCount].reversed().reduce(DoubleDouble(tail)) { $0 * x + $1 }
    }
}
