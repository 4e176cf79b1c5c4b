package import KVBase

/// Selects the keys whose sizes are measured, and says how to group them by prefix.
package struct SpaceQuery: Sendable, Equatable {
    package static let topCounts = 1...100
    package static let depths = 1...16
    package static let delimiterLengths = 1...16
    /// Delimiters are searched for in this many bytes after `prefix`, which bounds the length of a prefix group's name.
    package static let searchedBytesMax = 256

    /// The prefix that the keys' names must have, without a database prefix.
    package var prefix: [UInt8] = []
    package var databases = DatabaseSet.all
    package var delimiter = [UInt8(ascii: ":")]
    /// The maximum number of delimiters after `prefix` that a prefix group's name includes.
    package var depth = 1
    /// How many keys and prefixes to list.
    package var topCount = 10

    package init() {}

    /// The ranges of stored keys to read, in ascending order.
    package var ranges: [KeyRange] {
        Database.selectable.filter(databases.contains).flatMap { $0.ranges(ofNames: prefix) }
            .ordered { $0.start.lexicographicallyPrecedes($1.start) }
    }

    /// The leading part of a stored key, which names the key's prefix group; the key must be in one of the `ranges`.
    package func group(of key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        var end = Database.name(of: key).startIndex + prefix.count
        let limit = min(key.count, end + Self.searchedBytesMax)
        var (position, left) = (end, depth)
        while left > 0, position + delimiter.count <= limit {
            if key[position] == delimiter[0], key[position...].starts(with: delimiter) {
                position += delimiter.count
                (end, left) = (position, left - 1)
            } else {
                position += 1
            }
        }
        return UnsafeRawBufferPointer(rebasing: key.prefix(end))
    }
}
