/// A cell of the grid that results from halving the map `level` times in both directions.
///
/// A member's score interleaves the bits of its column and row at the finest level. The members in any cell therefore
/// have one range of scores. As in Redis, the map's eastern and northern edges lie in an extra column and row.
struct GeoCell: Equatable {
    static let levelMax = 26

    private var column: UInt32
    private var row: UInt32
    private let level: Int

    /// - Precondition: the point is on the map.
    init(containing point: GeoPoint, level: Int = levelMax, latitudeMax: Double = GeoPoint.latitudeMax) {
        func index(_ degrees: Double, _ limit: Double) -> UInt32 {
            UInt32((degrees + limit) / (2 * limit) * Double(1 << level))
        }
        column = index(point.longitude, GeoPoint.longitudeMax)
        row = index(point.latitude, latitudeMax)
        self.level = level
    }

    init(score: Double) {
        // ZADD can store scores that are out of range. Convert them to integers the way Redis does on x86-64.
        let bits: UInt64 =
            score >= 0
            ? (score < 0x1p64 ? UInt64(score) : 0) : UInt64(bitPattern: score > -0x1p63 ? Int64(score) : .min)
        (column, row, level) = (Self.evenBits(of: bits >> 1), Self.evenBits(of: bits), Self.levelMax)
    }

    var bits: UInt64 { Self.spread(column) << 1 | Self.spread(row) }

    /// The scores of the members in the cell.
    var scores: Range<Double> {
        let shift = 2 * (Self.levelMax - level)
        return Double(bits << shift)..<Double((bits + 1) << shift)
    }

    var west: Double { edge(column, GeoPoint.longitudeMax) }
    var east: Double { edge(column &+ 1, GeoPoint.longitudeMax) }
    var south: Double { edge(row, GeoPoint.latitudeMax) }
    var north: Double { edge(row &+ 1, GeoPoint.latitudeMax) }

    /// Returns the cell that is the given number of steps to the east and north; the grid wraps around at its edges.
    func moved(east: Int = 0, north: Int = 0) -> GeoCell {
        var cell = self
        if east != 0 { cell.column = UInt32((Int(column) + east) & (1 << level - 1)) }
        if north != 0 { cell.row = UInt32((Int(row) + north) & (1 << level - 1)) }
        return cell
    }

    private func edge(_ index: UInt32, _ limit: Double) -> Double {
        Double(index) / Double(1 << level) * (2 * limit) - limit
    }

    /// Spreads the number's bits over the even bit positions of the result, with zeros in between.
    private static func spread(_ number: UInt32) -> UInt64 {
        (0..<32).reduce(0) { bits, index in bits | UInt64(number >> index & 1) << (2 * index) }
    }

    /// Extracts every other bit, undoing `spread`.
    ///
    /// It avoids a loop because a search calls it for every candidate.
    private static func evenBits(of number: UInt64) -> UInt32 {
        var bits = number & 0x5555_5555_5555_5555
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0f0f_0f0f_0f0f_0f0f
        bits = (bits | bits >> 4) & 0x00ff_00ff_00ff_00ff
        bits = (bits | bits >> 8) & 0x0000_ffff_0000_ffff
        return UInt32(truncatingIfNeeded: bits | bits >> 16)
    }
}
