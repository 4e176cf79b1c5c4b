/// Checks that the value files have every value that the tables refer to, with one bit of memory for each value.
///
/// Visit all tables first, and then the value files.
struct ReferenceTally {
    /// For each origin, a bit for each value that is referred to and has not been found.
    private var wanted: [UInt64: [UInt64]] = [:]
    /// Sums of hashes over the references and over the records that they name, which differ if any pair disagrees.
    private var sums: (references: UInt64, records: UInt64) = (0, 0)

    mutating func visit(tableEntry entry: InspectedEntry) {
        guard let (id, length) = entry.reference else { return }
        let missing = id.ordinal / 64 + 1 - (wanted[id.origin]?.count ?? 0)
        if missing > 0 { wanted[id.origin, default: []] += repeatElement(0, count: missing) }
        wanted[id.origin]?[id.ordinal / 64] |= 1 << UInt64(id.ordinal % 64)
        sums.references &+= entry.key.withView { Self.hash(id, $0, entry.sequence, length) }
    }

    /// Returns the length of the record's value if it is live, and otherwise 0.
    mutating func visit(record: InspectedEntry) -> Int {
        record.key.withView { key in
            guard let id = ValueID(recordKey: key),
                case (let word, let bit) = (id.ordinal / 64, UInt64(id.ordinal % 64)),
                word < wanted[id.origin]?.count ?? 0, (wanted[id.origin]?[word] ?? 0) >> bit & 1 == 1
            else { return 0 }
            wanted[id.origin]?[word] &= ~(1 << bit)
            sums.records &+= Self.hash(id, ValueID.rowKey(in: key), record.sequence, record.value.count)
            return record.value.count
        }
    }

    /// Describes a disagreement between the tables and the value files, if any.
    var problem: String? {
        let missing = wanted.values.joined().reduce(0) { $0 + $1.nonzeroBitCount }
        if missing > 0 { return "the tables refer to \(missing) values that no value file has" }
        return sums.references == sums.records ? nil : "a value has another key, sequence or length than its reference"
    }

    private static func hash(_ id: ValueID, _ key: ByteView, _ sequence: UInt64, _ length: Int) -> UInt64 {
        (hashKey(key) | 1) &* (id.rawValue ^ sequence &* 0x9e37_79b9_7f4a_7c15 ^ UInt64(length) << 32)
    }
}
