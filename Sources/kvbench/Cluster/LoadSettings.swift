struct LoadSettings: Sendable {
    var endpoints: [LoadEndpoint]
    var threads: Int
    var connections: Int
    /// The maximum number of requests in flight on one connection.
    var pipeline: Int
    /// Requests per second over all threads; nil for a closed loop, which sends whenever a connection has room.
    var rate: Double?
    /// The duration of the measurement, unless `requests` is set.
    var seconds: Double
    /// The total number of requests over all threads.
    var requests: UInt64?
    /// The duration of the unmeasured load before the measurement.
    var warmupSeconds: Double
    var mix: OperationMix
    var keys: KeyChooser.Settings
    var valueBytes: ClosedRange<Int>
    var seed: UInt64
    var timeoutSeconds: Double
    /// The YCSB workload to run, if any.
    ///
    /// It overrides `mix`, `valueBytes`, and the settings for key order and key size.
    var workload: YCSBWorkload?

    /// The kinds of operation that are counted separately.
    var kindNames: [String] {
        workload == nil ? OperationMix.Kind.allCases.map(\.name) : YCSBWorkload.Operation.allCases.map(\.name)
    }

    func random(thread: Int) -> SplitMix { SplitMix(seed: seed &+ UInt64(thread) &* 0x5851_f42d_4c95_7f2d) }
}

struct OperationMix: Sendable, Equatable {
    enum Kind: UInt8, CaseIterable, Sendable {
        case put
        case get
        case delete
        case script

        var name: String { "\(self)" }
    }

    var put: UInt64
    var get: UInt64
    var delete: UInt64
    var script: UInt64

    /// Parses `put=50,get=45,delete=5`.
    /// - Throws: if the text is malformed.
    init(_ text: String) throws {
        (put, get, delete, script) = (0, 0, 0, 0)
        for part in text.split(separator: ",") {
            let sides = part.split(separator: "=", maxSplits: 1)
            guard sides.count == 2, let share = UInt64(sides[1]), share <= 1_000_000 else {
                throw BenchmarkError("invalid part '\(part)' in --mix; expected put=N, get=N, delete=N or script=N")
            }
            switch sides[0] {
            case "put": put = share
            case "get": get = share
            case "delete": delete = share
            case "script": script = share
            default:
                throw BenchmarkError("unknown operation '\(sides[0])' in --mix; expected put, get, delete or script")
            }
        }
        guard put + get + delete + script > 0 else {
            throw BenchmarkError("the mix '\(text)' needs at least one weight above 0")
        }
    }

    /// Picks a kind by weight from a random number.
    @inline(__always)
    func kind(_ random: UInt64) -> Kind {
        let drawn = random % (put + get + delete + script)
        if drawn < put { return .put }
        if drawn < put + get { return .get }
        return drawn < put + get + delete ? .delete : .script
    }
}
