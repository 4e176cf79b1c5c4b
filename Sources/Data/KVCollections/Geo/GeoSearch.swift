import KVRequests

/// The arguments of GEOSEARCH, GEORADIUS and their other forms.
struct GeoSearch {
    enum Order { case nearestFirst, farthestFirst }

    private(set) var order: Order?
    private(set) var count: Int?
    /// Whether ANY was given: return the first `count` matches found, not the nearest.
    private(set) var takesAny = false
    private(set) var withDistance = false
    private(set) var withHash = false
    private(set) var withCoordinates = false
    private(set) var destination: Bytes?
    private(set) var storesDistance = false

    private let run: CommandRun
    private let set: StoredCollection?
    private let isGeosearch: Bool
    private var center: GeoPoint?
    private var shape: GeoArea.Shape?
    private var metersPerUnit = 1.0
    // Options may be repeated, but FROMMEMBER excludes FROMLONLAT, and BYRADIUS excludes BYBOX.
    private var isFromMember = false
    private var isFromPoint = false
    private var isByRadius = false
    private var isByBox = false

    /// Reads the call's arguments; `set` is the source, if it exists.
    init(_ run: CommandRun, in set: StoredCollection?) throws {
        self.run = run
        self.set = set
        isGeosearch = run.command == .geosearch || run.command == .geosearchstore
        // The options follow the command's required arguments.
        var index = isGeosearch ? 1 : -run.command.arity - 1
        switch run.command {
        case .geosearch: break
        case .geosearchstore: (destination, index) = (run.arguments[0], 2)
        case .georadius, .georadiusRO:
            center = try run.point(1)
            try readRadius(3)
        default:
            try readMember(1)
            if set != nil { try readRadius(2) }
        }
        while index < run.arguments.count { index += try 1 + (readAreaOption(index) ?? readOption(index)) }
        try check()
        if count != nil, order == nil, !takesAny { order = .nearestFirst }
    }

    /// The area to search; nil only if the source key does not exist.
    var area: GeoArea? {
        guard let center, let shape else { return nil }
        return GeoArea(center: center, shape: shape, metersPerUnit: metersPerUnit)
    }

    /// How many values follow each member in the reply.
    var detailCount: Int { [withDistance, withHash, withCoordinates].count { $0 } }

    /// Parses the option at `index`, and returns how many values follow it.
    private mutating func readOption(_ index: Int) throws -> Int {
        if run.isOption(index, "COUNT", values: 1) {
            guard try run.integer(index + 1) > 0 else { throw ServiceError.refused("COUNT must be > 0") }
            count = try run.integer(index + 1)
            return 1
        }
        if run.command.keyLayout == .radius,
            run.isOption(index, "STORE", values: 1) || run.isOption(index, "STOREDIST", values: 1)
        {
            (destination, storesDistance) = (run.arguments[index + 1], run.isOption(index, "STOREDIST"))
            return 1
        }
        switch run.arguments[index] {
        case let word where word.matches("WITHDIST"): withDistance = true
        case let word where word.matches("WITHHASH"): withHash = true
        case let word where word.matches("WITHCOORD"): withCoordinates = true
        case let word where word.matches("ANY"): takesAny = true
        case let word where word.matches("ASC"): order = .nearestFirst
        case let word where word.matches("DESC"): order = .farthestFirst
        case let word where word.matches("STOREDIST") && run.command == .geosearchstore: storesDistance = true
        default: throw ServiceError.syntax
        }
        return 0
    }

    /// Parses an option that describes the search area, and returns how many values follow it; nil for other options.
    private mutating func readAreaOption(_ index: Int) throws -> Int? {
        guard isGeosearch else { return nil }
        if !isFromPoint, run.isOption(index, "FROMMEMBER", values: 1) {
            isFromMember = true
            try readMember(index + 1)
            return 1
        }
        if !isFromMember, run.isOption(index, "FROMLONLAT", values: 2) {
            (isFromPoint, center) = (true, try run.point(index + 1))
            return 2
        }
        if !isByBox, run.isOption(index, "BYRADIUS", values: 2) {
            isByRadius = true
            try readRadius(index + 1)
            return 2
        }
        guard !isByRadius, run.isOption(index, "BYBOX", values: 3) else { return nil }
        let (width, height) = (try length(index + 1, "width"), try length(index + 2, "height"))
        guard width >= 0, height >= 0 else { throw ServiceError.refused("height or width cannot be negative") }
        (isByBox, shape, metersPerUnit) = (true, .box(width: width, height: height), try run.metersPerUnit(index + 3))
        return 3
    }

    private mutating func readMember(_ index: Int) throws {
        guard let set else { return }
        guard let score = try set.score(of: run.arguments[index]) else {
            throw ServiceError.refused("could not decode requested zset member")
        }
        center = GeoPoint(score: score)
    }

    private mutating func readRadius(_ index: Int) throws {
        let radius = try length(index, "radius")
        guard radius >= 0 else { throw ServiceError.refused("radius cannot be negative") }
        (shape, metersPerUnit) = (.circle(radius: radius), try run.metersPerUnit(index + 1))
    }

    private func length(_ index: Int, _ name: String) throws -> Double {
        guard let length = run.arguments[index].score else { throw ServiceError.refused("need numeric \(name)") }
        return length
    }

    private func check() throws(ServiceError) {
        var name: String { run.command.name.uppercased() }
        if destination != nil, detailCount > 0 {
            let subject = isGeosearch ? name : "STORE option in GEORADIUS"
            throw .refused("\(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        if isGeosearch, !isFromMember, !isFromPoint {
            throw .refused("exactly one of FROMMEMBER or FROMLONLAT can be specified for \(name)")
        }
        if isGeosearch, shape == nil {
            throw .refused("exactly one of BYRADIUS and BYBOX can be specified for \(name)")
        }
        if takesAny, count == nil { throw .refused("the ANY argument requires COUNT argument") }
    }
}
