import KVBase
import KVRequests

// Commands on whole values of any type. `CollectionLoad` and `CollectionPage` describe their arguments and results.

extension CommandRun {
    func load() throws {
        if workspace.context.logsRows, arguments[1].elementsEqual(CollectionRepair.repairWord) {
            return try repairTable()
        }
        let (key, values) = (arguments[0], arguments.dropFirst(5))
        guard let type = ValueType(name: arguments[1].text), command == type.commands.load,
            let mode = CollectionLoad.Mode(rawValue: arguments[2].text),
            values.count.isMultiple(of: type.traits.valuesPerElement), type != .string || values.count == 1
        else { throw ServiceError.syntax }
        let row = try workspace.row(of: key)
        let expiresAt = try expiry(at: 3, keeping: row?.expiresAt ?? 0)
        guard mode != .create || row == nil else { return reply(.null) }
        if expiresAt != 0, expiresAt <= workspace.context.time {
            if row != nil { workspace.set(key, to: nil) }
            return reply(0)
        }
        guard type != .string else {
            let extended = mode == .extend ? try openString(key) : nil
            let string = extended ?? StoredString(key, workspace)
            try values[values.startIndex].withUnsafeBytes { bytes in
                if extended == nil { try string.fill(with: bytes) } else { try string.write(bytes, at: string.length) }
            }
            string.expiresAt = expiresAt
            try string.save()
            return reply(1)
        }
        let collection = mode == .extend ? try editOrCreate(key, type) : replace(key, type)
        if collection.expiresAt != expiresAt { (collection.expiresAt, collection.isChanged) = (expiresAt, true) }
        guard !type.traits.hasStreamItems else {
            let stream = try StoredStream(collection)
            try stream.load(values)
            return reply(try stream.itemCount())
        }
        for index in stride(from: values.startIndex, to: values.endIndex, by: type.traits.valuesPerElement) {
            let element = try loadedElement(type, at: index)
            if element.expiresAt != 0, element.expiresAt <= workspace.context.time {
                try collection.remove(element.member)
            } else {
                try collection.add(element)
            }
        }
        reply(collection.count)
    }

    /// Parses the two arguments of `Expiry.words`, and returns the key's expiry time; 0 means never.
    func expiry(at index: Int, keeping present: UInt64) throws -> UInt64 {
        let milliseconds = try integer(index + 1, atLeast: 0, "the expiry must be between 0 and 2^63 milliseconds")
        let moment: UInt64
        switch arguments[index].text {
        case "none": return 0
        case "keep": return present
        case "in": moment = workspace.context.time + UInt64(milliseconds)
        case "at": moment = max(1, UInt64(milliseconds) + millisecondsAhead)
        default: throw ServiceError.syntax
        }
        guard moment <= StoredValue.expiryMax else { throw Decision.Failure.expiryTooFar.error }
        return moment
    }

    private func loadedElement(_ type: ValueType, at index: Int) throws -> Element {
        var element = Element(member: arguments[index])
        if type.traits.hasScores { element.score = try score(index + 1) }
        guard type.traits.hasFields else { return element }
        element.value = arguments[index + 1]
        guard let moment = arguments[index + 2].integer, (0...Self.fieldExpiryMax).contains(Int(moment)) else {
            throw ServiceError.refused("the expiry of a field must be between 0 and 2^46 milliseconds")
        }
        if moment > 0 { element.expiresAt = UInt64(moment) + millisecondsAhead }
        return element
    }

    func setString(_ key: Bytes, to bytes: [UInt8], expiresAt: UInt64) throws {
        let string = StoredString(key, workspace)
        string.expiresAt = expiresAt
        try bytes.withUnsafeBytes(string.fill)
        try string.save()
    }

    func page() throws {
        if workspace.context.stopsAtDamage, arguments[1].elementsEqual(CollectionRepair.checkWord) {
            return try checkTable()
        }
        let start = try cursor(1)
        let wanted = try integer(2, atLeast: 0, ServiceError.mustBePositive)
        guard let row = try workspace.row(of: arguments[0]) else { return reply(.null) }
        guard row.kind.type != .string else {
            let string = try StoredString(arguments[0], row, workspace)
            if wanted == 0, try StringReads(self).opens(0..<string.length, of: string) { return }
            for token in [ResultToken.array(3), .integer(1), .integer(0), .array(1)] { reply(token) }
            try StringReads(self).requireRoom(for: string.length)
            return try StringReads(self).reply(0..<string.length, of: string)
        }
        let collection = try StoredCollection(arguments[0], row, workspace)
        // Earlier releases read the cursor `00` as 0, and return the whole value.
        if wanted == 0, workspace.context.partBytes < .max, arguments[1].elementsEqual("00".utf8) {
            return try emitPage(Listing(key: collection.key, columns: .pages, owedCount: collection.count), collection)
        }
        _ = try replyWithPage(of: collection, from: start, wanted: wanted, bytesMax: CollectionPage.bytesMax)
    }

    /// Few enough elements for an event loop to convert in one turn.
    private static var listedPageElements: Int { 8_192 }

    /// Writes one page as a part of a long reply.
    func emitPage(_ listing: Listing, _ collection: StoredCollection) throws {
        // The longest element must fit behind the others, whatever `limits.atomic_bytes` is.
        workspace.allowance = Allowance(bytes: 4 * Limits.valueBytesMax)
        let (wanted, bytesMax) = (Self.listedPageElements, workspace.context.partBytes)
        let written = try replyWithPage(of: collection, from: listing.position, wanted: wanted, bytesMax: bytesMax)
        var next = listing
        next.position = written.cursor
        next.owedCount -= written.count
        if !collection.isRanked, next.position == 0, next.owedCount != 0 { try workspace.noteDamage() }
        rest = next.position == 0 ? nil : next
    }

    /// Returns the cursor of the next page, and the number of elements in this one.
    private func replyWithPage(
        of collection: StoredCollection,
        from start: UInt64,
        wanted: Int,
        bytesMax: Int
    ) throws -> (cursor: UInt64, count: Int) {
        let type = collection.type
        var cursor = start
        var (count, total) = (0, collection.count)
        func emit(_ element: Element) throws {
            try reply(element, type.traits.hasValues ? .membersAndValues : .members)
            if type.traits.hasFields { reply(.moment(milliseconds: element.expiresAt)) }
            if type.traits.hasScores { reply(.score(element.score)) }
            count += 1
        }
        var hasRoom: Bool { wanted == 0 || (count < wanted && result.count < bytesMax) }
        try replyWithHeader {
            if type.traits.isPositional {
                let first = min(Int(clamping: cursor), collection.count)
                try collection.visit(first..<collection.count) { element in
                    try emit(element)
                    return hasRoom
                }
                cursor = first + count < collection.count ? UInt64(first + count) : 0
            } else if type.traits.hasStreamItems {
                let stream = try StoredStream(collection)
                total = try stream.itemCount()
                cursor = try stream.visitItems(from: cursor) { item in
                    let (member, value) = item.encoded
                    try emit(Element(member: member[...], value: value[...]))
                    return hasRoom
                }
            } else {
                let isFirst = cursor == 0
                repeat { cursor = try collection.scan(from: cursor, emit) } while cursor != 0 && hasRoom
                if isFirst, cursor == 0, count != total { try workspace.noteDamage() }
            }
            let numbers = [Int64(total), Int64(cursor)].map(ResultToken.integer)
            return [.array(3)] + numbers + [.array(count * type.traits.valuesPerElement)]
        }
        return (cursor, count)
    }

    /// OBJECT ENCODING.
    func describeEncoding() throws {
        guard let row = try workspace.row(of: arguments[0]) else { return reply(.null) }
        let name =
            switch (row.kind.type, row.kind.isSpread) {
            case (.string, true): "raw"
            case (.string, false): row.bytes.withUnsafeBytes(StoredValue.encodingName(ofString:))
            case (.stream, _): "stream"
            case (.list, true): "quicklist"
            case (.sortedSet, true): "skiplist"
            case (_, true): "hashtable"
            case (.set, false) where try StoredCollection(arguments[0], row, workspace).packedNumbers() != nil: "intset"
            case (_, false): row.kind.firstFieldExpiry == 0 ? "listpack" : "listpackex"
            }
        try reply(Bytes(text: name))
    }

    /// MEMORY USAGE.
    ///
    /// The estimate is the size of the key's row. For a spread collection, it adds the element count times the mean
    /// size of a few sampled elements.
    func estimateSize() throws {
        guard let row = try workspace.row(of: arguments[0]) else { return reply(.null) }
        var size = arguments[0].count + row.bytes.count + 64
        if row.kind.isPagedString {
            size += try StringHeader(row).storedBytes
        } else if row.kind.isSpread {
            let collection = try StoredCollection(arguments[0], row, workspace)
            let samples = try (0..<8).map { _ in try collection.draw(&draws) }
            let mean = samples.reduce(0) { $0 + $1.member.count + $1.value.count + 4 } / samples.count
            size &+= collection.count &* (collection.type.traits.hasScores ? 2 * (mean + 8) : mean)
        }
        reply(size)
    }
}
