package import KVBase

// The fields of the operations `collection read` and `collection write`. docs/formats/collections.md
//
//   u8 command · u8 packed limit · varint milliseconds ahead · varint seed · repeated: varint length · argument

/// The limits on collections, as far as they are visible to clients.
package enum CollectionLimits {
    /// The maximum number of elements that a collection can keep packed in the row of its key.
    package static let packedElementsMax = 128
    /// The maximum size in bytes of a reply that is built in one piece.
    package static var replyBytesMax: Int { Limit.collectionReplyBytes.value }
}

/// Encodes the fields that come before a command's arguments.
struct CollectionHeader {
    let command: CollectionCommand
    let packedElementsMax: UInt8
    let seed: UInt64

    init(_ command: CollectionCommand, packedElementsMax: Int, seed: UInt64) {
        (self.command, self.packedElementsMax, self.seed) = (command, UInt8(clamping: packedElementsMax), seed)
    }

    var byteCount: Int { 3 + varintSize(seed) }

    /// Writes the fields with no milliseconds ahead, and returns the offset after them.
    @inline(__always)
    func store(in bytes: UnsafeMutableRawBufferPointer, at start: Int) -> Int {
        (bytes[start], bytes[start + 1], bytes[start + 2]) = (command.rawValue, packedElementsMax, 0)
        return bytes.store(varint: seed, at: start + 3)
    }
}

/// A decoded command on collections.
///
/// SAFETY: the arguments are a view; the caller keeps the encoded bytes alive while using them.
package struct CollectionRequest {
    package let command: CollectionCommand
    /// A collection is spread over rows once it has more elements than this.
    package let packedElementsMax: Int
    /// How far logged time is ahead of real time; this is added to Unix times in the arguments.
    package let millisecondsAhead: UInt64
    package let seed: UInt64
    /// See `RequestFlags.trimsInPlace`.
    package let trimsInPlace: Bool
    /// The arguments after the command's name, each with its length before it.
    package let encodedArguments: UnsafeRawBufferPointer

    init(_ reader: inout ByteReader, _ flags: RequestFlags) throws(DecodingError) {
        trimsInPlace = flags.contains(.trimsInPlace)
        let start = reader.offset
        let number = try reader.readByte()
        guard let command = CollectionCommand(rawValue: number) else {
            throw .invalid(offset: start, what: "collection command \(number)")
        }
        self.command = command
        packedElementsMax = min(Int(try reader.readByte()), CollectionLimits.packedElementsMax)
        millisecondsAhead = try reader.readVarint()
        seed = try reader.readVarint()
        encodedArguments = try reader.readBytes(reader.remaining)
        var (arguments, count) = (ByteReader(encodedArguments), 0)
        while !arguments.isAtEnd {
            _ = try Request.readValue(&arguments)
            count += 1
        }
        guard command.accepts(argumentCount: count) else {
            throw .invalid(offset: start, what: "\(count) arguments for \(command.name)")
        }
    }

    /// The arguments after the command's name.
    package var arguments: [UnsafeRawBufferPointer] {
        var (reader, arguments) = (ByteReader(encodedArguments), [UnsafeRawBufferPointer]())
        // The initializer has validated the arguments, so reading cannot fail.
        while !reader.isAtEnd, let argument = try? reader.readLengthPrefixed() { arguments.append(argument) }
        return arguments
    }

    func hasMoreArguments(than limit: Int) -> Bool {
        guard encodedArguments.count > limit else { return false }
        var reader = ByteReader(encodedArguments)
        return (0...limit).allSatisfy { _ in (try? reader.readLengthPrefixed()) != nil }
    }

    /// Whether the command can read keys that its arguments do not name.
    package var hasKeyPatterns: Bool { command.keyLayout == .sort }

    /// Visits the keys that the arguments name; `first` is the key in the request's header.
    package func forEachKey<Failure>(
        first: UnsafeRawBufferPointer,
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        guard command.keyLayout != .first else { return try body(first) }
        let arguments = arguments
        for index in command.keyIndices(count: arguments.count, { arguments[$0] }) { try body(arguments[index]) }
    }

    /// Whether the header's operation, key and slot agree with the command, so that the header can be trusted.
    package func agrees(with operation: Operation, _ key: UnsafeRawBufferPointer, _ slot: Slot, spans: Bool) -> Bool {
        guard command.isWrite == (operation == .collectionWrite) else { return false }
        guard command.keyLayout == .first else { return hasValidKeys(first: key, in: spans ? nil : slot) }
        var reader = ByteReader(encodedArguments)
        return (try? reader.readLengthPrefixed())?.hasSameBytes(as: key) == true
    }

    /// Whether no key is too long, and all keys are in `slot`; nil allows any slots.
    @inline(never)
    private func hasValidKeys(first: UnsafeRawBufferPointer, in slot: Slot?) -> Bool {
        var areValid = true
        forEachKey(first: first) {
            areValid = areValid && $0.count <= Limits.keyBytesMax && (slot == nil || Slot(key: $0) == slot)
        }
        return areValid
    }
}

extension CollectionCommand {
    /// Whether a SORT pattern can produce keys outside `slot`.
    ///
    /// Only a hash tag before the `*` confines a pattern to one slot.
    package func hasPattern(outside slot: Slot, count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        keyLayout == .sort
            && SortKeys(count: count, argument).patterns.contains { !SortKeys.stays(Array(argument($0)), in: slot) }
    }

    /// The indices of the key arguments, not counting the command's name; empty if `numkeys` is invalid.
    package func keyIndices(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> [Int] {
        func counted(at index: Int) -> [Int] {
            guard let keys = decimal(argument(index)), keys > 0, keys < count - index else { return [] }
            return Array(index + 1...index + Int(keys))
        }
        return switch keyLayout {
        case .first: [0]
        case .firstTwo: [0, 1]
        case .all: Array(0..<count)
        case .allButFirst: Array(1..<count)
        case .counted: counted(at: 0)
        case .streams: Array((try? StreamReadOptions(self, count: count, argument))?.keys ?? 0..<0)
        case .radius: [0] + (radiusDestination(count: count, argument).map { [$0] } ?? [])
        case .firstAndCounted: [0] + counted(at: 1)
        case .sort: [0] + (self == .sort ? SortKeys(count: count, argument).destination.map { [$0] } ?? [] : [])
        }
    }
}

/// The positions of the arguments of SORT that refer to other keys.
package struct SortKeys {
    private(set) var destination: Int?
    package private(set) var patterns: [Int] = []

    package init(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) {
        var index = 1
        while index + 1 < count {
            let word = argument(index)
            if isWord(word, "STORE") {
                destination = index + 1
                index += 2
            } else if isWord(word, "BY") || isWord(word, "GET") {
                patterns.append(index + 1)
                index += 2
            } else {
                index += isWord(word, "LIMIT") ? 3 : 1
            }
        }
    }
}

extension SortKeys {
    /// Whether all keys that can result from replacing the `*` in `pattern` hash to `slot`.
    package static func stays(_ pattern: some Collection<UInt8>, in slot: Slot) -> Bool {
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return true }
        let prefix = Array(pattern[..<star])
        let tag = prefix.drop { $0 != UInt8(ascii: "{") }.dropFirst()
        return tag.first != UInt8(ascii: "}") && tag.contains(UInt8(ascii: "}")) && Slot(key: prefix) == slot
    }
}

// These look at an encoded request on collections without decoding its arguments.
extension ByteReader {
    /// Reads from the request's start through its command.
    @inline(__always)
    mutating func readCollectionCommand() -> CollectionCommand? {
        guard (try? readBytes(RequestHeader.byteCount)) != nil, (try? readLengthPrefixed()) != nil else { return nil }
        return (try? readByte()).flatMap(CollectionCommand.init(rawValue:))
    }

    /// Continues after `readCollectionCommand`.
    mutating func hasArgumentAfterKey() -> Bool {
        // Skip the three header fields and the key argument.
        _ = try? (readByte(), readVarint(), readVarint(), readLengthPrefixed())
        return !isAtEnd
    }
}
