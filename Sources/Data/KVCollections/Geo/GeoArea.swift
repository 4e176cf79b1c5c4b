/// The circle or box to search.
struct GeoArea {
    /// The shape and size of the area.
    ///
    /// Lengths are in the unit that the command specifies, and are never negative.
    enum Shape {
        case circle(radius: Double)
        case box(width: Double, height: Double)
    }

    /// Half the width of the Mercator map.
    private static let halfMapMeters = 20_037_726.37
    /// The center's cell and its neighbours in Redis's order, which is visible in unsorted replies.
    private static let directions: [(east: Int, north: Int)] = [
        (0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1),
    ]

    let center: GeoPoint
    let shape: Shape
    let metersPerUnit: Double

    /// The distance from the center; nil if the point is outside.
    func meters(to point: GeoPoint) -> Double? {
        switch shape {
        case .circle(let radius):
            let meters = center.meters(to: point)
            return meters <= radius * metersPerUnit ? meters : nil
        case .box(let width, let height):
            let abreast = GeoPoint(longitude: center.longitude, latitude: point.latitude)
            guard center.meters(toLatitude: point.latitude) <= height * metersPerUnit / 2,
                point.meters(to: abreast) <= width * metersPerUnit / 2
            else { return nil }
            return center.meters(to: point)
        }
    }

    /// Up to nine distinct cells that cover the area.
    var cells: [GeoCell] {
        var level = estimatedLevel
        var directions = Self.directions
        var middle = GeoCell(containing: center, level: level)
        // Skip this at level 1: the neighbouring cells already cover the whole map, and the area may be too large for a
        // bounding box.
        if level > 1 {
            let (west, east, south, north) = bounds
            if middle.moved(north: 1).north < north || middle.moved(north: -1).south > south
                || middle.moved(east: 1).east < east || middle.moved(east: -1).west > west
            {
                level -= 1
                middle = GeoCell(containing: center, level: level)
            }
            if level > 1 {
                if middle.south < south { directions.removeAll { $0.north < 0 } }
                if middle.north > north { directions.removeAll { $0.north > 0 } }
                if middle.west < west { directions.removeAll { $0.east < 0 } }
                if middle.east > east { directions.removeAll { $0.east > 0 } }
            }
        }
        return directions.reduce(into: []) { cells, direction in
            let cell = middle.moved(east: direction.east, north: direction.north)
            if !cells.contains(cell) { cells.append(cell) }
        }
    }

    /// The level whose cells are about as large as the area.
    private var estimatedLevel: Int {
        var reach: Double
        switch shape {
        case .circle(let radius): reach = radius
        case .box(let width, let height): reach = ((width / 2) * (width / 2) + (height / 2) * (height / 2)).squareRoot()
        }
        reach *= metersPerUnit
        guard reach > 0 else { return GeoCell.levelMax }
        // Cells are narrower near the poles.
        var level = abs(center.latitude) > 80 ? -3 : abs(center.latitude) > 66 ? -2 : -1
        while reach < Self.halfMapMeters, level < GeoCell.levelMax { (reach, level) = (reach * 2, level + 1) }
        return max(1, level)
    }

    /// The area's bounding box, in degrees.
    private var bounds: (west: Double, east: Double, south: Double, north: Double) {
        let (halfWidth, halfHeight) =
            switch shape {
            case .circle(let radius): (radius, radius)
            case .box(let width, let height): (width / 2, height / 2)
            }
        let along = (halfHeight * metersPerUnit / GeoPoint.earthRadiusMeters).degrees
        let (south, north) = (center.latitude - along, center.latitude + along)
        // The area covers the widest range of longitudes along the edge that is nearest to a pole.
        let narrowing = Trigonometry.cosine((center.latitude < 0 ? south : north).radians)
        let across = (halfWidth * metersPerUnit / GeoPoint.earthRadiusMeters / narrowing).degrees
        return (center.longitude - across, center.longitude + across, south, north)
    }
}
