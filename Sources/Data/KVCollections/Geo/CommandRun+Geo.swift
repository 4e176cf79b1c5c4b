import KVRequests

// Geo commands store locations as members of a sorted set. Each score encodes a cell of the map.

extension CommandRun {
    /// GEOADD.
    func addPlaces() throws {
        var options = AddOptions()
        while options.first < arguments.count {
            if isOption(options.first, "NX") {
                options.onlyNew = true
            } else if isOption(options.first, "XX") {
                options.onlyPresent = true
            } else if isOption(options.first, "CH") {
                options.countsChanges = true
            } else {
                break
            }
            options.first += 1
        }
        let count = arguments.count - options.first
        guard count > 0, count.isMultiple(of: 3), !(options.onlyNew && options.onlyPresent) else {
            throw ServiceError.syntax
        }
        let pairs = try stride(from: options.first, to: arguments.count, by: 3).map {
            (score: Double(GeoCell(containing: try point($0)).bits), member: arguments.view($0 + 2))
        }
        try addScores(pairs, options)
    }

    /// GEODIST.
    func measureDistance() throws {
        guard arguments.count <= 4 else { throw ServiceError.syntax }
        let unit = arguments.count == 4 ? try metersPerUnit(3) : 1
        guard let set = try read(arguments[0], .sortedSet), let from = try set.score(of: arguments[1]),
            let to = try set.score(of: arguments[2])
        else { return reply(.null) }
        try reply(distance: GeoPoint(score: from).meters(to: GeoPoint(score: to)) / unit)
    }

    /// GEOPOS and GEOHASH.
    func getPlaces() throws {
        let set = try read(arguments[0], .sortedSet)
        reply(.array(arguments.count - 1))
        for member in arguments.dropFirst() {
            let place = try set?.score(of: member).map { GeoPoint(score: $0) }
            if command == .geohash {
                try reply(place?.geohash)
            } else if let place {
                try reply(coordinatesOf: place)
            } else {
                reply(.nullArray)
            }
        }
    }

    // MARK: Arguments

    /// Parses the longitude at `index` and the latitude that follows it.
    func point(_ index: Int) throws -> GeoPoint {
        let point = GeoPoint(longitude: try score(index), latitude: try score(index + 1))
        guard point.isOnMap else {
            let pair = "\(point.longitude.text(decimals: 6)),\(point.latitude.text(decimals: 6))"
            throw ServiceError.refused("invalid longitude,latitude pair \(pair)")
        }
        return point
    }

    func metersPerUnit(_ index: Int) throws -> Double {
        switch arguments[index] {
        case let unit where unit.matches("M"): 1
        case let unit where unit.matches("KM"): 1_000
        case let unit where unit.matches("FT"): 0.3048
        case let unit where unit.matches("MI"): 1_609.34
        default: throw ServiceError.refused("unsupported unit provided. please use M, KM, FT, MI")
        }
    }

    // MARK: The reply

    func reply(distance: Double) throws {
        // As in Redis, multiply by 10,000 before rounding. Rounding the exact distance can give a different digit.
        let rounded = (distance * 10_000).rounded(.toNearestOrEven) / 10_000
        try reply(Bytes(text: rounded.text(decimals: 4)))
    }

    func reply(coordinatesOf point: GeoPoint) throws {
        reply(.array(2))
        for degrees in [point.longitude, point.latitude] {
            var text = Bytes(text: degrees.text(decimals: 17))
            while text.last == UInt8(ascii: "0") { text.removeLast() }
            if text.last == UInt8(ascii: ".") { text.removeLast() }
            try makeRoom(forReplyOf: text.count)
            text.withUnsafeBytes { reply(.decimal($0)) }
        }
    }
}
