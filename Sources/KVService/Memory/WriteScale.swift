import KVBase

/// Estimates the memory that writes need beyond their own bytes: a short command can copy, grow or return a long value.
package struct WriteScale {
    /// The size of a stored value, as far as it is known without reading the disk.
    package enum Stored {
        case bytes(Int)
        /// A collection that is too large for its key's row.
        case spread
        /// The size is a guess.
        case assumed(Int)
    }

    /// Shorter values weigh nothing.
    private static let valueBytesMin = 16 << 10
    private static let listingBytes = 1 << 20
    /// The guess for an element of a spread collection, whose row does not give the sizes of its elements.
    private static let elementBytes = 128 << 10

    /// The part of all weights so far that is not a guess.
    package private(set) var certainBytes = 0
    /// The weight of each bitmap so far; an entry writes it once, however many commands change it.
    private var bitmaps: [[UInt8]: Int] = [:]

    package init() {}

    /// A quick test that rules out most writes without decoding them.
    @inline(__always)
    package static func mayWeigh(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        switch operation {
        case .put, .delete: RequestFlags(rawValue: bytes[1]).contains(.returnPrevious)
        case .expire, .append, .setRange, .rename, .transaction, .inSession, .once, .across: true
        case .collectionWrite: command(in: bytes).map(changesBitmap) ?? false
        default: false
        }
    }

    private static func command(in bytes: UnsafeRawBufferPointer) -> CollectionCommand? {
        var reader = ByteReader(bytes)
        guard (try? reader.readBytes(4)) != nil, (try? reader.readLengthPrefixed()) != nil else { return nil }
        return (try? reader.readByte()).flatMap(CollectionCommand.init(rawValue:))
    }

    private static func changesBitmap(_ command: CollectionCommand) -> Bool {
        command == .setbit || command == .bitfield || command == .bitop
    }

    private static func readsElements(_ command: CollectionCommand) -> Bool {
        command == .hget || command == .hmget || command == .lindex
    }

    /// Returns the weight of a further request, in bytes.
    package mutating func add(_ bytes: UnsafeRawBufferPointer, _ stored: (UnsafeRawBufferPointer) -> Stored) -> Int {
        guard let request = try? Request(bytes, from: .logged) else { return 0 }
        switch request.body {
        case .put, .delete: return request.flags.contains(.returnPrevious) ? weigh(stored(request.key)) : 0
        case .get, .expire, .append, .rename: return weigh(stored(request.key))
        case .setRange(let offset, _): return weigh(stored(request.key), grownTo: Int(clamping: offset))
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner): return add(inner, stored)
        case .transaction(let all):
            var (reader, weight) = (ByteReader(all), 0)
            while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() { weight += add(inner, stored) }
            return weight
        case .collection(let collection) where Self.changesBitmap(collection.command):
            return addBitmap(collection, request.key, stored)
        case .collection(let collection) where collection.command == .bitcount || collection.command == .bitpos:
            return addBitmap(collection, request.key, stored)
        case .collection(let collection) where Self.readsElements(collection.command):
            if case .bytes = stored(request.key) { return 0 }
            return min(Self.listingBytes, (collection.arguments.count - 1) * Self.elementBytes)
        case .collection(let collection):
            guard !collection.command.isWrite, !collection.command.isQuick else { return 0 }
            let value = stored(request.key)
            guard case .bytes = value else { return Self.listingBytes }
            return weigh(value)
        default: return 0
        }
    }

    private mutating func addBitmap(
        _ request: CollectionRequest,
        _ key: UnsafeRawBufferPointer,
        _ stored: (UnsafeRawBufferPointer) -> Stored
    ) -> Int {
        let arguments = request.arguments
        if request.command == .bitop { return arguments.dropFirst(2).reduce(0) { $0 + weigh(stored($1)) } }
        var end = request.command == .setbit ? Self.byte(at: arguments[1], width: 1) : 0
        for index in arguments.indices.dropFirst().dropLast(2)
        where isWord(arguments[index], "SET") || isWord(arguments[index], "INCRBY") {
            let width = decimal(UnsafeRawBufferPointer(rebasing: arguments[index + 1].dropFirst())) ?? 0
            end = max(end, Self.byte(at: arguments[index + 2], width: width))
        }
        let before = bitmaps.isEmpty ? 0 : bitmaps[Array(key)] ?? 0
        let weight = weigh(stored(key), grownTo: end, counted: before)
        if weight > 0 { bitmaps[Array(key)] = before + weight }
        return weight
    }

    /// The byte that an offset in bits names; `#n` counts fields of `width` bits.
    private static func byte(at text: UnsafeRawBufferPointer, width: Int64) -> Int {
        let isScaled = text.first == UInt8(ascii: "#")
        let number = decimal(UnsafeRawBufferPointer(rebasing: text.dropFirst(isScaled ? 1 : 0))) ?? 0
        guard (0..<1 << 32).contains(number), (1...64).contains(width) else { return 0 }
        return Int(isScaled ? number * width : number) / 8
    }

    private mutating func weigh(_ stored: Stored, grownTo end: Int = 0, counted: Int = 0) -> Int {
        // A command that would pass the longest value fails without growing anything.
        var certain = end <= Limits.valueBytesMax ? end : 0
        if case .bytes(let count) = stored { certain = max(certain, count) }
        certain = certain < Self.valueBytesMin ? 0 : max(0, certain - counted)
        certainBytes += certain
        if case .assumed(let guess) = stored { return max(certain, guess - counted) }
        return certain
    }
}
