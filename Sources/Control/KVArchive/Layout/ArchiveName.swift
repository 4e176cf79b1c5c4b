import KVBase

/// The name of an object at the destination.
///
/// It states the object's size, checksum and place in the chain of rounds. A listing therefore reveals missing and
/// truncated objects, and any object can be verified alone. Two writers never store different bytes under one name.
package struct ArchiveName: Hashable, Sendable, CustomStringConvertible {
    /// How a round continues the log.
    struct Link: Hashable, Codable, Sendable {
        /// The round whose indexes this one continues; nil if it starts a new chain.
        var previous: Stamp?
        /// Whether the chain now has every write that was acknowledged before the round's time.
        var isWhole: Bool
        /// The number of the round's objects, without the mark.
        var objectCount: Int
    }

    enum Content: Hashable, Sendable {
        /// A `BackupRecord`.
        case backup
        /// A file of a tablet; `tablet` is a path that identifies one tablet of one replica.
        case file(tablet: String, name: String)
        /// A `LogObject`.
        case log(node: UInt64)
        /// The users and settings, if they differ from those of the previous round.
        case state
        /// A `LogPosition`, which is written last and completes its round.
        case mark(Link)
    }

    let stamp: Stamp
    let content: Content
    let size: UInt64
    let checksum: UInt32

    init(_ stamp: Stamp, _ content: Content, size: UInt64, checksum: UInt32) {
        (self.stamp, self.content, self.size, self.checksum) = (stamp, content, size, checksum)
    }

    init(_ stamp: Stamp, _ content: Content, of bytes: [UInt8]) {
        self.init(stamp, content, size: UInt64(bytes.count), checksum: CRC32C.checksum(bytes))
    }

    /// Parses a name; nil for any name that kv does not write, so that foreign objects are never deleted.
    package init?(_ text: String) {
        guard let slash = text.lastIndex(of: "/") else { return nil }
        let fields = text[text.index(after: slash)...].split(separator: "_")
        guard fields.count >= 4, let size = UInt64(fields[fields.count - 2]),
            let checksum = UInt32(fields[fields.count - 1], radix: 16)
        else { return nil }
        let numbers = fields[0].split(separator: "-")
        guard numbers.count == 2, let stamp = Stamp(term: numbers[0], timeMs: numbers[1]),
            let content = Self.content(in: text[..<slash], fields.dropFirst().dropLast(2).joined(separator: "_"))
        else { return nil }
        self.init(stamp, content, size: size, checksum: checksum)
        guard description == text else { return nil }
    }

    private static func content(in folder: Substring, _ label: String) -> Content? {
        if folder.hasPrefix(ArchiveFormat.tablesPrefix) {
            // A path of any other shape may belong to a second destination below this one.
            let tablet = folder.dropFirst(ArchiveFormat.tablesPrefix.count)
            let parts = tablet.split(separator: "/")
            return parts.count == 3 && UInt32(parts[1]) != nil ? .file(tablet: String(tablet), name: label) : nil
        }
        let words = label.split(separator: "-")
        switch (words.first, words.count) {
        case ("backup", 1): return .backup
        case ("state", 1): return .state
        case ("node", 2): return UInt64(words[1]).map { .log(node: $0) }
        case ("mark", 3), ("mark", 5):
            let previous = words.count == 5 ? Stamp(term: words[3], timeMs: words[4]) : nil
            return Int(words[2]).map { .mark(Link(previous: previous, isWhole: words[1] == "whole", objectCount: $0)) }
        default: return nil
        }
    }

    package var description: String {
        let start =
            switch content {
            case .backup: "\(ArchiveFormat.backupsPrefix)\(stamp)_backup"
            case .file(let tablet, let name): "\(ArchiveFormat.tablesPrefix)\(tablet)/\(stamp)_\(name)"
            case .log(let node): "\(stamp.roundPrefix)_node-\(node)"
            case .state: "\(stamp.roundPrefix)_state"
            case .mark(let link):
                "\(stamp.roundPrefix)_mark-\(link.isWhole ? "whole" : "part")-\(link.objectCount)"
                    + (link.previous.map { "-\($0)" } ?? "")
            }
        return "\(start)_\(size)_\(hexadecimal(UInt64(checksum)).suffix(8))"
    }
}

extension ArchiveName: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let name = ArchiveName(text) else {
            throw Swift.DecodingError.dataCorruptedError(in: container, debugDescription: "invalid name '\(text)'")
        }
        self = name
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}
