import KVBase
import KVRequests
import KVShard

extension StoredRow {
    /// Describes a history row by its time and number of changes, or lists the changes if `listsChanges` is set.
    func history(
        through revision: UInt64,
        listsChanges: Bool,
        _ keyFormat: KeyFormat
    ) -> (fields: [(String, JSONValue)], text: String) {
        var (objects, texts, time) = ([JSONValue](), [String](), UInt64(0))
        do {
            try bytes.withUnsafeBytes { value in
                var row = try HistoryRow(lastRevision: revision, value)
                time = row.time
                while let change = try row.next() {
                    let described = Self.describe(change, keyFormat)
                    objects.append(.object(described.fields))
                    texts.append(described.text)
                }
            }
        } catch {
            return listsChanges
                ? ([("encoding", .bytes(bytes))], "  " + keyFormat.show(bytes))
                : ([("problem", .text("\(error)"))], " (unreadable: \(error))")
        }
        guard !listsChanges else { return ([("changes", .list(objects))], "  " + texts.joined(separator: ", ")) }
        return (
            [("loggedTime", .number(time)), ("changeCount", .count(objects.count))],
            " \(SSTDump.count(objects.count, "change")) at \(UTCTime.text(time))"
        )
    }

    private static func describe(
        _ change: RecordedChange,
        _ keyFormat: KeyFormat
    ) -> (fields: [(String, JSONValue)], text: String) {
        let kind = change.kind.event.name
        var fields: [(String, JSONValue)] = [("revision", .number(change.revision)), ("kind", .text(kind))]
        guard change.kind != .flush else {
            let numbers = change.databases.map(\.number)
            fields.append(("databases", .list(numbers.map { .count($0) })))
            return (fields, "\(change.revision) \(kind) databases \(numbers.map(String.init).joined(separator: " "))")
        }
        fields.append(("key", .bytes(Array(change.key))))
        if change.kind.leavesKey { fields.append(("valueType", .text(change.type.name))) }
        return (fields, "\(change.revision) \(kind) \(keyFormat.show(Array(change.key)))")
    }
}
