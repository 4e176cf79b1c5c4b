import KVBase
import KVRequests

/// The pages of one long string.
///
/// Commands have only point lookups, so maps record which pages are stored. Absent pages can then be skipped, and a
/// lost page is reported instead of being read as zeros.
struct StringPages {
    var header: StringHeader
    private let workspace: Workspace
    private let slot: Slot
    private var lastMap: (number: Int, pages: PresenceMap)?

    init(_ header: StringHeader, of key: Bytes, _ workspace: Workspace) {
        (self.header, self.workspace) = (header, workspace)
        slot = PageSpace(workspace: workspace, of: key).slot
    }

    /// Creates an empty string for `key`.
    init(of key: Bytes, pageSize: StringPageSize, _ workspace: Workspace) throws {
        self.init(StringHeader(id: workspace.makeID(), pageSize: pageSize), of: key, workspace)
        try give(to: key)
    }

    private var pageBytes: Int { header.pageSize.bytes }

    /// Makes the head name `key`, so that the collector keeps the pages for as long as that key refers to them.
    func give(to key: Bytes) throws { try workspace.set(self.key(.head, 0), to: Array(key)) }

    func hasHead() throws -> Bool { try workspace.page(key(.head, 0)) != nil }

    // MARK: Reading

    /// Visits the stored bytes within a range in order, until `body` returns false; all other bytes are zeros.
    mutating func visit(_ range: Range<Int>, _ body: (_ offset: Int, BytesView) throws -> Bool) throws {
        guard !range.isEmpty else { return }
        var next = range.lowerBound / pageBytes
        while let number = try firstStored(in: next...((range.upperBound - 1) / pageBytes)) {
            let start = number * pageBytes
            let goesOn = try storedPage(number).withUnsafeBytes { page in
                let part = (start..<start + page.count).clamped(to: range)
                guard !part.isEmpty else { return true }
                return try body(
                    part.lowerBound,
                    BytesView(rebasing: page[(part.lowerBound - start)...].prefix(part.count))
                )
            }
            next = number + 1
            guard goesOn, next * pageBytes < range.upperBound else { return }
        }
    }

    private mutating func firstStored(in numbers: ClosedRange<Int>) throws -> Int? {
        let perMap = StringHeader.pagesPerMap
        var next = numbers.lowerBound
        while let number = header.maps.first(from: next / perMap), number <= numbers.upperBound / perMap {
            if let found = try map(number).first(from: max(0, next - number * perMap)) {
                return numbers.contains(number * perMap + found) ? number * perMap + found : nil
            }
            next = (number + 1) * perMap
        }
        return nil
    }

    private mutating func map(_ number: Int) throws -> PresenceMap {
        if let lastMap, lastMap.number == number { return lastMap.pages }
        guard header.maps[number] else { return PresenceMap([]) }
        guard let bytes = try workspace.page(key(.bucket, number)), bytes.count <= StringHeader.pagesPerMap / 8 else {
            throw damage("map \(number)")
        }
        lastMap = (number, PresenceMap(bytes))
        return PresenceMap(bytes)
    }

    private func storedPage(_ number: Int) throws -> [UInt8] {
        guard let page = try workspace.page(key(.bytes, number)), page.count <= pageBytes,
            number * pageBytes + page.count <= header.length
        else { throw damage("page \(number)") }
        return page
    }

    private func damage(_ part: String) -> DecodingError {
        .invalid(offset: 0, what: "the long string \(header.id) without a valid \(part)")
    }

    // MARK: Writing

    /// Overwrites bytes within the string's length.
    mutating func write(_ bytes: BytesView, at offset: Int, _ rules: StringRules) throws {
        var done = 0
        while done < bytes.count {
            let (number, start) = (offset + done).quotientAndRemainder(dividingBy: pageBytes)
            let piece = BytesView(rebasing: bytes[done...].prefix(pageBytes - start))
            try write(piece, at: start, ofPage: number, rules)
            done += piece.count
        }
    }

    private mutating func write(_ piece: BytesView, at start: Int, ofPage number: Int, _ rules: StringRules) throws {
        let wasStored = try map(number / StringHeader.pagesPerMap)[number % StringHeader.pagesPerMap]
        var page = wasStored && piece.count < pageBytes ? try storedPage(number) : []
        try workspace.spend(max(0, start - page.count))
        page.overwrite(with: piece, at: start)
        page.removeLast(page.withUnsafeBytes(trailingZeroCount))
        guard wasStored || !page.isEmpty else { return }
        try workspace.set(key(.bytes, number), to: page.isEmpty ? nil : page)
        guard wasStored == page.isEmpty else { return }
        try note(number, isStored: !wasStored)
        guard wasStored || header.storedBytes <= rules.bytesMax else { throw ServiceError.stringTooLong(for: rules) }
    }

    private mutating func note(_ page: Int, isStored: Bool) throws {
        let (number, position) = page.quotientAndRemainder(dividingBy: StringHeader.pagesPerMap)
        guard isStored || header.pageCount > 0 else { throw damage("count of pages") }
        var pages = try map(number)
        pages[position] = isStored
        try workspace.set(key(.bucket, number), to: pages.isEmpty ? nil : pages.bytes)
        lastMap = (number, pages)
        header.maps[number] = !pages.isEmpty
        header.pageCount += isStored ? 1 : -1
    }

    private func key(_ part: PageKey.Part, _ number: Int) -> PageKey {
        PageKey(slot: slot, id: header.id, part: part, number: UInt64(number))
    }

    // MARK: Checking

    /// Reads all rows, and throws unless they agree with the header.
    mutating func verify(owner: Bytes) throws {
        guard try workspace.page(key(.head, 0))?.elementsEqual(owner) == true else { throw damage("head") }
        var (next, count) = (0, 0)
        while let number = try firstStored(in: next...Int(UInt32.max)) {
            guard try storedPage(number).last ?? 0 != 0 else { throw damage("page \(number)") }
            (next, count) = (number + 1, count + 1)
        }
        guard count == header.pageCount else { throw damage("count of pages") }
    }
}

private func trailingZeroCount(_ bytes: BytesView) -> Int {
    var end = bytes.count
    while end >= 8, bytes.loadUnaligned(fromByteOffset: end - 8, as: UInt64.self) == 0 { end -= 8 }
    while end > 0, bytes[end - 1] == 0 { end -= 1 }
    return bytes.count - end
}

extension [UInt8] {
    /// Writes bytes at an offset, and fills any gap with zeros.
    package mutating func overwrite(with bytes: UnsafeRawBufferPointer, at offset: Int) {
        padWithZeros(to: offset)
        let (inside, beyond) = (bytes.prefix(count - offset), bytes.dropFirst(count - offset))
        withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[offset...]).copyMemory(from: BytesView(rebasing: inside))
        }
        append(byteCount: beyond.count) { $0.copyMemory(from: BytesView(rebasing: beyond)) }
    }

    mutating func padWithZeros(to length: Int) {
        guard length > count else { return }
        append(byteCount: length - count) { _ = $0.initializeMemory(as: UInt8.self, repeating: 0) }
    }
}
