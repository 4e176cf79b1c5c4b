import KVBase
import KVRequests

extension ScriptKeys {
    /// Rewrites SORT to use ALPHA if the key is a set and the BY pattern has no `*`; otherwise returns nil.
    ///
    /// Such a pattern normally skips sorting. Sets are unordered, however, so Redis sorts them alphabetically for
    /// scripts.
    mutating func orderedSort(
        _ index: Int,
        _ arguments: Arguments,
        in database: Database
    ) throws -> CommandQueue.Queued? {
        guard arguments.matches(0, "SORT") || arguments.matches(0, "SORT_RO") else { return nil }
        // `SortKeys` counts positions without the command's name. Used as an index into `arguments`, a pattern's
        // position therefore points at the BY or GET before the pattern.
        let options = SortKeys(count: arguments.count - 1) { arguments[$0 + 1] }.patterns
        let weights = Set(options.filter { arguments.matches($0, "BY") })
        guard weights.contains(where: { !arguments[$0 + 1].contains(UInt8(ascii: "*")) }),
            try holdsSet(database.stored(arguments[1]))
        else { return nil }
        var ordered = CommandQueue.Queued(index: index, bytes: [], ranges: [])
        for position in 0..<arguments.count where !weights.contains(position) && !weights.contains(position - 1) {
            ordered.append(arguments[position])
            if position == 1 { ordered.append("ALPHA".utf8) }
        }
        return ordered
    }

    private mutating func holdsSet(_ key: [UInt8]) throws -> Bool {
        guard key.count <= Limits.keyBytesMax else { return false }
        var (batch, isSet) = (RequestBatch(), false)
        key.withUnsafeBytes { batch.head($0, tag: 0) }
        try batch.bytes.withUnsafeBytes { try serve($0) { isSet = $0.type == .set } }
        return isSet
    }
}
