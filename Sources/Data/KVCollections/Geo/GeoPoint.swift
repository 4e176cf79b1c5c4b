/// A location on Earth, in degrees.
///
/// The formulas use the same order of operations as Redis, so that rounding is identical.
struct GeoPoint {
    static let longitudeMax = 180.0
    /// The highest latitude that the Web Mercator projection covers, in degrees.
    static let latitudeMax = 85.051_128_78
    static let earthRadiusMeters = 6_372_797.560_856
    static let radiansPerDegree = Double.pi / 180

    let longitude: Double
    let latitude: Double

    var isOnMap: Bool { abs(longitude) <= Self.longitudeMax && abs(latitude) <= Self.latitudeMax }

    /// The distance along a great circle, by the haversine formula.
    func meters(to other: GeoPoint) -> Double {
        let across = Trigonometry.sine((other.longitude.radians - longitude.radians) / 2)
        guard across != 0 else { return meters(toLatitude: other.latitude) }
        let along = Trigonometry.sine((other.latitude.radians - latitude.radians) / 2)
        let narrowing = Trigonometry.cosine(latitude.radians) * Trigonometry.cosine(other.latitude.radians)
        let haversine = along * along + narrowing * across * across
        return 2 * Self.earthRadiusMeters * Trigonometry.arcsine(min(1, haversine.squareRoot()))
    }

    /// The distance along a meridian.
    func meters(toLatitude other: Double) -> Double { Self.earthRadiusMeters * abs(other.radians - latitude.radians) }

    /// The standard geohash; its eleventh letter is always `0`, because a score has only 52 bits.
    var geohash: Bytes {
        let alphabet = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)
        let bits = GeoCell(containing: self, latitudeMax: 90).bits
        var letters = stride(from: 47, through: 2, by: -5).map { (shift: Int) in alphabet[Int(bits >> shift) & 31] }
        letters.append(alphabet[0])
        return letters[...]
    }
}

extension GeoPoint {
    /// Decodes a sorted set's score into the center of its geohash cell.
    ///
    /// Any score is accepted.
    init(score: Double) {
        let cell = GeoCell(score: score)
        self.init(
            longitude: min((cell.west + cell.east) / 2, Self.longitudeMax),
            latitude: min((cell.south + cell.north) / 2, Self.latitudeMax)
        )
    }
}

extension Double {
    var radians: Double { self * GeoPoint.radiansPerDegree }
    var degrees: Double { self / GeoPoint.radiansPerDegree }
}
