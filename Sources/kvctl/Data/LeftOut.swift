import KVRedisFormat

/// Counts the items that an import skips, and keeps a few examples for each reason.
struct LeftOut {
    struct Entry: Encodable, Equatable {
        let reason: String
        /// How often an item was left out; a key counts again each time that it changes during `--follow`.
        var count = 0
        var examples: [String] = []

        /// An indented line for a report.
        var line: String {
            let more = examples.count == LeftOut.examplesMax && count > LeftOut.examplesMax ? ", …" : ""
            return "  \(count) because \(reason): \(examples.joined(separator: ", "))\(more)\n"
        }
    }

    static let examplesMax = 5
    /// The maximum number of distinct reasons; further reasons are counted under "other reasons".
    static let reasonsMax = 100

    static let refused = "the cluster refused the write"
    static let keptChanging = "the value kept changing while it was read, so its copy may be wrong"
    static let reservedName = "its name starts with the bytes that mark a database here"

    static func reason(_ database: UInt64) -> String { "database \(database) does not exist here" }

    /// Why an item cannot be imported; nil for a part of a value or a library.
    static func reason(_ item: RDBItem) -> String? {
        switch item {
        case .part, .functionLibrary: nil
        case .moduleValue(_, let type): "the module type \(type) is not supported"
        case .array: "the array type is not supported"
        case .attachment(_, .moduleMetadata): "the metadata that modules attach to a key is not supported"
        case .attachment(_, .idempotencyIDs): "a stream is imported without the idempotency ids of XADD IDMP"
        case .tooLarge: "a string is over 512 MiB, or an element is over 16 MiB"
        case .unreadable(_, let reason): reason
        case .moduleData: "the data of modules is not supported"
        }
    }

    private(set) var entries: [Entry] = []

    /// Records a skipped item; returns true if it is the first item with this reason.
    mutating func add(_ name: String, because reason: String) -> Bool {
        let hasRoom = entries.count < Self.reasonsMax || entries.contains { $0.reason == reason }
        let reason = hasRoom ? reason : "other reasons"
        let index = entries.firstIndex { $0.reason == reason } ?? entries.count
        if index == entries.count { entries.append(Entry(reason: reason)) }
        entries[index].count += 1
        if entries[index].examples.count < Self.examplesMax, !entries[index].examples.contains(name) {
            entries[index].examples.append(name)
        }
        return entries[index].count == 1
    }
}
