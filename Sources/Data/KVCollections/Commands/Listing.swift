import KVBase
package import KVRequests

/// The elements that a long reply still has to deliver.
package struct Listing: Sendable {
    /// Which parts of each element the reply shows.
    enum Columns {
        case members, values, membersAndValues
        /// Each member with its score, as a pair.
        case scores
        /// The entries of a stream.
        case entries
        /// The bytes of a string.
        case bytes
        /// Everything that DUMP needs; each part is a `CollectionPage`.
        case pages
    }

    let key: Bytes
    let columns: Columns
    /// The remaining ranks of a list, a sorted set or a stream, or the remaining offsets of a string.
    var ranks = 0..<0
    var isReversed = false
    /// The scan cursor at which the listing of a hash, a set or pages continues.
    var position: UInt64 = 0
    /// How many elements of a hash or a set the reply's header has promised, and no part has delivered yet.
    var owedCount = 0
    /// The streams that follow in the reply to XREAD; their keys and counts have not been sent.
    var laterStreams: [Listing] = []
}

extension Listing {
    package init(_ string: OpenedString) { self.init(key: Bytes(string.key), columns: .bytes, ranks: string.range) }
}

// Commands that work alike on hashes, sets and sorted sets.

extension CommandRun {
    func reply(_ element: Element, _ columns: Listing.Columns) throws {
        guard columns != .entries else { return try reply(entry: StreamEntry(record: element.member)) }
        if columns == .scores { reply(.pair) }
        if columns != .values { try reply(element.member) }
        if columns == .values || columns == .membersAndValues { try reply(element.value) }
        if columns == .scores { reply(.score(element.score)) }
    }

    /// Writes elements until the listing ends or this part of the reply is full.
    @export(interface)
    func emit(_ listing: Listing, of collection: StoredCollection) throws {
        var listing = listing
        let partBytes = workspace.context.partBytes
        if collection.isRanked {
            let (ranks, isReversed) = (listing.ranks, listing.isReversed)
            var count = 0
            if listing.columns == .members {
                let scoreBytes = collection.type.traits.hasScores ? 8 : 0
                try collection.tree.visitViews(ranks, isReversed: isReversed, collection.space) { entry in
                    guard entry.count >= scoreBytes else { throw DecodingError.truncated(offset: entry.count) }
                    try reply(view: UnsafeRawBufferPointer(rebasing: entry[scoreBytes...]))
                    count += 1
                    return result.count < partBytes
                }
            } else {
                try collection.visit(ranks, isReversed: isReversed) { element in
                    try reply(element, listing.columns)
                    count += 1
                    return result.count < partBytes
                }
            }
            listing.ranks = isReversed ? ranks.dropLast(count) : ranks.dropFirst(count)
            guard listing.ranks.isEmpty || result.count >= partBytes else {
                throw DecodingError.inconsistent("too few elements")
            }
        } else {
            repeat {
                listing.position = try collection.scan(from: listing.position, withValues: listing.columns != .members)
                {
                    listing.owedCount -= 1
                    try reply($0, listing.columns)
                }
            } while listing.position != 0 && result.count < partBytes
            // A client would wait forever for missing elements, and take surplus ones for the next reply.
            if listing.owedCount < 0 || (listing.position == 0 && listing.owedCount > 0) { try workspace.noteDamage() }
        }
        rest = listing.position != 0 || !listing.ranks.isEmpty ? listing : nil
    }

    /// Runs HGETALL, HKEYS, HVALS or SMEMBERS.
    func listAll(_ type: ValueType, _ columns: Listing.Columns) throws {
        let collection = try read(arguments[0], type)
        let count = collection?.count ?? 0
        reply(columns == .membersAndValues ? .map(count) : type == .set ? .set(count) : .array(count))
        if let collection { try emit(Listing(key: collection.key, columns: columns, owedCount: count), of: collection) }
    }

    /// Replies with a range of a list, a sorted set or a stream.
    func list(
        _ ranks: Range<Int>,
        of collection: StoredCollection,
        _ columns: Listing.Columns,
        isReversed: Bool = false
    ) throws {
        result.reserveCapacity(min(48 * ranks.count, 4 << 10))
        reply(columns == .scores ? .pairs(ranks.count) : .array(ranks.count))
        try emit(Listing(key: collection.key, columns: columns, ranks: ranks, isReversed: isReversed), of: collection)
    }

    /// Runs HDEL, SREM or ZREM.
    func removeMembers(_ type: ValueType) throws {
        guard let collection = try edit(arguments[0], type) else { return reply(0) }
        reply(try arguments.dropFirst().count { try collection.remove($0) })
    }

    /// Runs HSCAN, SSCAN or ZSCAN.
    func scan(_ type: ValueType) throws {
        var position = try cursor(1)
        reply(.array(2))
        guard let collection = try read(arguments[0], type) else {
            try reply(Bytes(text: "0"))
            return reply(.array(0))
        }
        let (pattern, wanted, withValues) = try scanOptions(type)
        var (seen, buckets, values) = (0, 0, 0)
        let start = result.count
        repeat {
            position = try collection.scan(from: position, withValues: withValues) { element in
                seen += 1
                guard try matches(element.member, pattern) else { return }
                try reply(element.member)
                if withValues {
                    try reply(type.traits.hasFields ? element.value : Bytes(text: ScoreText.write(element.score)))
                }
                values += withValues ? 2 : 1
            }
            buckets += 1
        } while position != 0 && seen < wanted && buckets / 10 < wanted && result.count < CollectionPage.bytesMax
        var header: [UInt8] = []
        Array(String(position).utf8).withUnsafeBytes { header.append(token: .bytes($0)) }
        header.append(token: .array(values))
        result.insert(contentsOf: header, at: start)
    }

    private func matches(_ member: Bytes, _ pattern: GlobPattern?) throws -> Bool {
        guard let pattern else { return true }
        try workspace.spend(member.count * (1 + pattern.byteCount / 8))
        return pattern.matches(Array(member))
    }

    private func scanOptions(_ type: ValueType) throws -> (pattern: GlobPattern?, count: Int, withValues: Bool) {
        var options: (pattern: GlobPattern?, count: Int, withValues: Bool) = (nil, 10, type.traits.valuesPerElement > 1)
        var index = 2
        while index < arguments.count {
            if isOption(index, "COUNT", values: 1) {
                options.count = min(try integer(index + 1), 1 << 20)
                guard options.count > 0 else { throw ServiceError.syntax }
                index += 1
            } else if isOption(index, "MATCH", values: 1) {
                options.pattern = try GlobPattern(Array(arguments[index + 1]))
                index += 1
            } else if isOption(index, "NOVALUES") {
                guard type.traits.hasFields else {
                    throw ServiceError.refused("NOVALUES option can only be used in HSCAN")
                }
                options.withValues = false
            } else if command == .zscanMembers, isOption(index, "NOSCORES") {
                options.withValues = false
            } else {
                throw ServiceError.syntax
            }
            index += 1
        }
        return options
    }

    /// HRANDFIELD, SRANDMEMBER and ZRANDMEMBER; a negative count allows repeats.
    func drawMembers(_ type: ValueType, option: StaticString?) throws {
        guard arguments.count > 1 else {
            return try reply(read(arguments[0], type)?.draw(&draws, withValue: false).member)
        }
        guard option != nil || arguments.count == 2 else { throw ServiceError.syntax }
        let wanted = try symmetricInteger(1)
        let hasPairs = arguments.count > 2
        if hasPairs, let option {
            guard arguments.count == 3, arguments[2].matches(option) else { throw ServiceError.syntax }
            guard abs(wanted) <= Int.max / 2 else { throw ServiceError.refused("value is out of range") }
        }
        guard let collection = try read(arguments[0], type) else { return reply(.array(0)) }
        // Each element takes at least two bytes.
        guard -wanted <= CollectionLimits.replyBytesMax / 2 else {
            // This tells the leader executor to refuse the whole transaction or script.
            if workspace.allowance.isGranted { workspace.allowance.use = .exceeded }
            throw ServiceError.repliesTooMuch
        }
        func emit(_ element: Element) throws {
            if hasPairs, type.traits.hasFields { reply(.pair) }
            try reply(element, !hasPairs ? .members : type.traits.hasFields ? .membersAndValues : .scores)
        }
        let count = wanted < 0 ? -wanted : min(wanted, collection.count)
        reply(hasPairs ? .pairs(count) : .array(count))
        if wanted < 0 {
            for _ in 0..<count { try emit(collection.draw(&draws, withValue: hasPairs)) }
        } else if count == collection.count {
            try collection.visitAll(withValues: hasPairs, emit)
        } else {
            for element in try collection.sample(count, &draws, withValues: hasPairs) { try emit(element) }
        }
    }

    /// Parses the arguments of LMPOP or ZMPOP, and returns the first existing collection with the ranks to pop.
    func firstToPop(
        _ type: ValueType,
        _ front: StaticString,
        or back: StaticString
    ) throws -> (collection: StoredCollection, ranks: Range<Int>, isReversed: Bool)? {
        let keyCount = try integer(0, atLeast: 1, "numkeys should be greater than 0")
        guard keyCount < arguments.count - 1 else { throw ServiceError.syntax }
        let isFront = try choice(keyCount + 1, front, or: back)
        var (count, index) = (1, keyCount + 2)
        if isOption(index, "COUNT", values: 1) {
            count = try integer(index + 1, atLeast: 1, "count should be greater than 0")
            index += 2
        }
        guard index == arguments.count else { throw ServiceError.syntax }
        for key in arguments[1...keyCount] {
            if let found = try edit(key, type) { return (found, found.end(count, isFront: isFront), !isFront) }
        }
        return nil
    }

    /// Passes each element in a range of a list or a sorted set to `body`, then removes the range.
    func take(
        _ ranks: Range<Int>,
        of collection: StoredCollection,
        isReversed: Bool,
        _ body: (Element) throws -> Void
    )
        throws
    {
        try collection.visit(ranks, isReversed: isReversed) {
            try body($0)
            return true
        }
        try collection.remove(ranks)
    }
}

extension StoredCollection {
    /// Returns the ranks of the first `wanted` elements if `isFront` is true, otherwise of the last.
    ///
    /// The range is shorter if the collection has fewer elements.
    func end(_ wanted: Int, isFront: Bool) -> Range<Int> {
        isFront ? 0..<min(wanted, count) : count - min(wanted, count)..<count
    }
}
