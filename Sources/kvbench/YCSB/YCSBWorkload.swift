/// The core workloads of the Yahoo! Cloud Serving Benchmark, as its files `workloada` to `workloadf` define them.
///
/// See Cooper et al., "Benchmarking Cloud Serving Systems with YCSB" (2010).
enum YCSBWorkload: String, CaseIterable, Sendable {
    case a
    case b
    case c
    case d
    case e
    case f

    enum Operation: Int, CaseIterable, Sendable {
        /// Reads all fields of a record.
        case read
        /// Reads up to `scanRecordsMax` records in the order of the index.
        case scan
        /// Writes one field.
        case update
        case insert
        /// A read and then an update of the same record. YCSB does not make the pair atomic.
        case readModifyWrite

        var name: String { self == .readModifyWrite ? "read-modify-write" : "\(self)" }
    }

    static let scanRecordsMax: UInt64 = 100

    /// Accepts a letter in either case.
    init?(name: String) { self.init(rawValue: name.lowercased()) }

    /// Whether the newest records are the most popular.
    ///
    /// Otherwise the popular records are scattered.
    var prefersLatest: Bool { self == .d }

    /// Picks an operation by weight from a random number.
    @inline(__always)
    func operation(_ random: UInt64) -> Operation {
        let percent = random % 100
        switch self {
        case .a: return percent < 50 ? .read : .update
        case .b: return percent < 95 ? .read : .update
        case .c: return .read
        case .d: return percent < 95 ? .read : .insert
        case .e: return percent < 95 ? .scan : .insert
        case .f: return percent < 50 ? .read : .readModifyWrite
        }
    }
}
