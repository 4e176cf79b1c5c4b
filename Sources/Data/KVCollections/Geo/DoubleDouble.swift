/// A number with about 106 significant bits, as the unrounded sum of two doubles (Dekker, 1971).
///
/// The algorithms rely on each operation being rounded separately; Swift never fuses or reorders them.
struct DoubleDouble {
    /// The double that is nearest to the number.
    let high: Double
    let low: Double

    init(_ number: Double) { (high, low) = (number, 0) }

    /// The exact sum.
    init(_ a: Double, plus b: Double) {
        high = a + b
        let added = high - a
        low = (a - (high - added)) + (b - added)
    }

    /// The exact product.
    init(_ a: Double, times b: Double) {
        // Split each factor into 26-bit halves, whose products are exact.
        func halves(_ number: Double) -> (upper: Double, lower: Double) {
            let spread = number * (0x1p27 + 1)
            let upper = spread - (spread - number)
            return (upper, number - upper)
        }
        let (x, y) = (halves(a), halves(b))
        high = a * b
        let error = (x.upper * y.upper - high) + x.upper * y.lower
        low = (error + x.lower * y.upper) + x.lower * y.lower
    }

    /// - Precondition: the number is not negative.
    init(squareRootOf number: Double) {
        let root = number.squareRoot()
        let square = DoubleDouble(root, times: root)
        self.init(root, plus: root == 0 ? 0 : (number - square.high - square.low) / (2 * root))
    }

    static func + (a: Self, b: Self) -> Self {
        let sum = Self(a.high, plus: b.high)
        return Self(sum.high, plus: sum.low + (a.low + b.low))
    }

    static func * (a: Self, b: Self) -> Self {
        let product = Self(a.high, times: b.high)
        return Self(product.high, plus: product.low + (a.high * b.low + a.low * b.high))
    }

    static func / (a: Self, b: Double) -> Self {
        let quotient = a.high / b
        return Self(quotient, plus: (a + Self(quotient, times: -b)).high / b)
    }
}
