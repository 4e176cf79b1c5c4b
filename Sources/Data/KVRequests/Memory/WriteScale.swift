import KVBase

/// Estimates the memory that writes need beyond their own bytes: a short command can copy, grow or return a long value.
package struct WriteScale {
    /// The size of a stored value, as far as it is known without reading the disk.
    package enum Stored {
        case bytes(Int)
        /// A collection that is too large for its key's row; no element is longer than `elementBytes`.
        case spread(count: Int, elementBytes: Int)
        /// A string in pages, of which `storedBytes` are not left out as zeros.
        case paged(length: Int, storedBytes: Int)
        /// A guess at the size of a string, or of one element.
        case assumed(Int)
    }

    /// Values shorter than this many bytes are left out of the memory estimate.
    private static let valueBytesMin = 16 << 10
    /// The assumed reply size of a script inside a transaction.
    private static let answerBytes = 1 << 20
    /// The most values that are looked up for one request; any further ones are assumed to fill a reply together.
    ///
    /// A transaction with more runs in the leader executor, and a command with more has limits of its own.
    private static let lookUpsMax = SessionLimits.transactionRequestsMax
    /// The assumed size of an element, unless the collection is known to have longer elements.
    package static let elementBytesMin = 4 << 10

    /// How many of the bytes estimated so far are based on known sizes rather than guesses.
    package private(set) var certainBytes = 0
    /// How many of the writes store their key's old value again; a short value adds nothing to the estimate.
    package private(set) var rewriteCount = 0
    /// The bytes already counted for each bitmap key.
    ///
    /// A log entry writes a bitmap only once, however many commands change it.
    private var bitmaps: [[UInt8]: Int] = [:]

    package init() {}

    /// Whether a write might need extra memory.
    ///
    /// This check rules out most writes without decoding them.
    @inline(__always)
    package static func mayWeigh(
        _ bytes: UnsafeRawBufferPointer,
        _ operation: Operation,
        hasLongElements: @autoclosure () -> Bool = true
    ) -> Bool {
        switch operation {
        case .put, .delete: RequestFlags(rawValue: bytes[1]).contains(.returnPrevious)
        case .expire, .append, .setRange, .rename, .transaction, .inSession, .once, .across, .claim: true
        // The inner request follows a header of five bytes. A script outside a transaction is not counted here, because
        // it reserves the memory for its reply itself. A sequence has only short replies.
        case .coordinated: bytes[5] != Operation.program.rawValue && bytes[5] != Operation.sequence.rawValue
        case .collectionWrite: mayWeigh(collectionWrite: bytes) ?? hasLongElements()
        default: false
        }
    }

    /// Returns nil if the command uses one element, so that the answer depends on the length of the elements.
    private static func mayWeigh(collectionWrite bytes: UnsafeRawBufferPointer) -> Bool? {
        var reader = ByteReader(bytes)
        guard let command = reader.readCollectionCommand() else { return false }
        switch command.reach {
        case .nothing: return command.changesBitmap
        case .one: return nil
        case .countAfterKey: return reader.hasArgumentAfterKey() ? true : nil
        default: return true
        }
    }

    /// Adds a request and returns its weight: the estimated extra memory in bytes.
    package mutating func add(_ bytes: UnsafeRawBufferPointer, _ stored: (UnsafeRawBufferPointer) -> Stored) -> Int {
        guard let request = try? Request(bytes, from: .logged) else { return 0 }
        switch request.operation {
        case .expire, .append, .setRange, .rename: rewriteCount += 1
        default: break
        }
        switch request.body {
        case .put, .delete: return request.flags.contains(.returnPrevious) ? weigh(stored(request.key)) : 0
        case .rename(_, let options):
            let value = options.contains(.keepsSource) ? stored(request.key).copied : stored(request.key).rewritten
            // COPY duplicates a collection's elements, so include them in the estimate. A rename across slots also
            // copies elements, but can be ignored because the leader executor runs only one such rename at a time.
            return max(weigh(value), options.contains(.keepsSource) ? Self.weigh(elements: .max, of: value) : 0)
        case .program: return Self.answerBytes
        case .get: return weigh(request.flags.contains(.inParts) ? stored(request.key).sentWhole : stored(request.key))
        case .expire where request.flags.contains(.returnPrevious): return weigh(stored(request.key))
        case .expire, .append: return weigh(stored(request.key).rewritten) + (request.upload?.length ?? 0)
        case .setRange(let offset, _):
            let end = request.strings == nil ? Int(clamping: offset) : 0
            return weigh(stored(request.key).rewritten, grownTo: end) + (request.upload?.length ?? 0)
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner), .claim(_, let inner),
            .coordinated(let inner):
            return add(inner, stored)
        case .transaction(let all): return addTransaction(all, stored)
        case .collection(let collection)
        where collection.command.keyLayout != .first && collection.hasMoreArguments(than: Self.lookUpsMax):
            return Limits.valueBytesMax
        case .collection(let collection) where collection.command.changesBitmap:
            return addBitmap(collection, of: request, stored)
        case .collection(let collection) where collection.command == .bitcount || collection.command == .bitpos:
            return addBitmap(collection, of: request, stored)
        case .collection(let collection) where collection.command == .getbit || collection.command == .bitfieldRO:
            return weigh(stored(request.key).rewritten)
        case .collection(let collection) where collection.command == .getRange:
            let (value, arguments) = (stored(request.key), collection.arguments)
            guard case .paged(let length, _) = value else { return weigh(value) }
            let range = byteRange(from: decimal(arguments[1]) ?? 0, through: decimal(arguments[2]) ?? 0, length: length)
            return weigh(.paged(length: range.count, storedBytes: range.count))
        case .collection(let collection) where collection.command.reach == .string: return weigh(stored(request.key))
        case .collection(let collection) where collection.command.reach != .nothing:
            return Self.weighElements(of: collection, stored)
        default: return 0
        }
    }

    private mutating func addTransaction(
        _ requests: UnsafeRawBufferPointer,
        _ stored: (UnsafeRawBufferPointer) -> Stored
    ) -> Int {
        var (reader, weight, count) = (ByteReader(requests), 0, 0)
        while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() {
            // A long MSET or DEL has only such writes, and decoding them would take most of the time.
            if let operation = inner.first.flatMap(Operation.init), operation == .put || operation == .delete,
                inner.count > 1, !Self.mayWeigh(inner, operation)
            {
                continue
            }
            count += 1
            guard count <= Self.lookUpsMax else { return weight + Limits.valueBytesMax }
            weight += add(inner, stored)
        }
        return weight
    }

    /// Estimates the maximum total size of the stored elements that a command returns or copies.
    ///
    /// The result is capped at the maximum reply size.
    private static func weighElements(
        of request: CollectionRequest,
        _ stored: (UnsafeRawBufferPointer) -> Stored
    ) -> Int {
        let (command, arguments) = (request.command, request.arguments)
        // The patterns of SORT can name any keys.
        if request.hasKeyPatterns, !SortKeys(count: arguments.count, { arguments[$0] }).patterns.isEmpty {
            return Limits.valueBytesMax
        }
        let keys = command.keyIndices(count: arguments.count) { arguments[$0] }
        let sources = command.reach == .one ? keys.prefix(1) : keys.dropFirst(command.storesInFirstKey ? 1 : 0)
        let count = command.elementsReached(by: arguments)
        let weight = sources.reduce(0) { $0 + weigh(elements: count, of: stored(arguments[$1])) }
        return min(weight, Limits.atomicBytesMax)
    }

    private static func weigh(elements wanted: Int, of stored: Stored) -> Int {
        // If the size is only a guess, cap it at the maximum value size. The maximum reply size would be too
        // pessimistic.
        let (count, bytes, weightMax) =
            switch stored {
            case .bytes, .paged: (0, 0, 0)
            case .spread(let count, let elementBytes): (min(wanted, count), elementBytes, Limits.atomicBytesMax)
            case .assumed(let guess): (wanted, guess, Limits.valueBytesMax)
            }
        // A single short element makes a small reply, and small replies do not count against the memory budget.
        guard count > 1 || bytes > elementBytesMin else { return 0 }
        return min(min(count, weightMax) * max(bytes, elementBytesMin), weightMax)
    }

    private mutating func addBitmap(
        _ request: CollectionRequest,
        of outer: Request,
        _ stored: (UnsafeRawBufferPointer) -> Stored
    ) -> Int {
        let (key, arguments) = (outer.key, request.arguments)
        if request.command == .bitop { return arguments.dropFirst(2).reduce(0) { $0 + weigh(stored($1).copied) } }
        let before = bitmaps.isEmpty ? 0 : bitmaps[Array(key)] ?? 0
        let weight = weigh(stored(key).rewritten, counted: before)
        if weight > 0 { bitmaps[Array(key)] = before + weight }
        return weight
    }

    private mutating func weigh(_ stored: Stored, grownTo end: Int = 0, counted: Int = 0) -> Int {
        // Ignore growth beyond the maximum value size, because such a command fails before it extends the value.
        var certain = end <= Limits.valueBytesMax ? end : 0
        if case .bytes(let count) = stored { certain = max(certain, count) }
        certain = certain < Self.valueBytesMin ? 0 : max(0, certain - counted)
        certainBytes += certain
        if case .assumed(let guess) = stored { return max(certain, guess - counted) }
        // The size is not counted as certain, because `limits.atomic_bytes` bounds such a command instead.
        if case .paged(let length, _) = stored { return length < Self.valueBytesMin ? 0 : length }
        return certain
    }
}

extension WriteScale.Stored {
    /// What a write rewrites if it changes a part of the value; pages that it does not touch stay as they are.
    fileprivate var rewritten: Self { if case .paged = self { .bytes(0) } else { self } }

    /// What a read returns at once if it takes a long string in parts.
    fileprivate var sentWhole: Self {
        if case .paged(let length, _) = self, length > StringPageSize.standard.wholeTransferBytesMax {
            .bytes(0)
        } else {
            self
        }
    }

    /// What a copy of the value writes; absent pages stay absent.
    fileprivate var copied: Self {
        if case .paged(_, let bytes) = self { .paged(length: bytes, storedBytes: bytes) } else { self }
    }
}
