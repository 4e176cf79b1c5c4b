import KVBase
package import KVEnvironment
import KVLog

/// Reads a possibly damaged table for the offline tools, and records each unreadable part as a finding.
///
/// 1. The initializer reads the header, footer, index, filter, ranges and properties.
/// 2. If the index is unreadable, it scans the file for blocks.
/// 3. `verify` reads all remaining bytes.
///
/// Read-only, and not thread-safe.
package final class SSTableInspector {
    package let path: String
    /// The table's size in bytes.
    package let size: UInt64
    package private(set) var findings: [InspectionFinding] = []
    /// The blocks in the order of the file.
    package private(set) var blocks: [InspectedBlock] = []
    /// The table's random id, from the header, footer or manifest; nil if none is available.
    package private(set) var uid: UInt64?
    /// When the table was created, in milliseconds since 1970; nil if the header is unreadable.
    package private(set) var createdMilliseconds: UInt64?
    package private(set) var ranges: [InspectedRange] = []
    /// Whether the list of blocks came from the table's index, and is therefore complete.
    package private(set) var isIndexed = false
    /// Whether `ranges` is known to be complete, even if it is empty.
    package private(set) var knowsRanges = false

    let file: any File
    let expected: InspectedSSTable?
    private(set) var properties: SSTableProperties?
    private(set) var filter: BloomView?
    /// The filter and the last index key of each partition; empty unless all partitions are readable.
    private(set) var partitions: [(separator: [UInt8], filter: BloomView)] = []
    private let values: InspectedValues
    /// For each origin with values that could not be read, the position of its one finding, and those values.
    private var lostValues: [UInt64: (finding: Int, ordinals: Set<Int>)] = [:]
    private let scratches = ReadScratchPool()

    /// Opens the table at `path`.
    ///
    /// `expected` is the manifest's description of the table. The tables of one tablet should share `values`.
    /// - Throws: if the file cannot be opened, or its size cannot be read.
    package init(
        _ fileSystem: any FileSystem,
        path: String,
        expected: InspectedSSTable? = nil,
        values: InspectedValues? = nil
    ) throws(FileError) {
        self.values = values ?? InspectedValues(fileSystem, in: parentDirectory(of: path))
        self.path = path
        self.expected = expected
        file = try fileSystem.open(path, .read)
        let found = try file.size()
        // Ignore any bytes after the table's expected end.
        size = min(found, expected?.size ?? found)
        if let expected, expected.size != found {
            add(0, found, "\(found) bytes, the manifest says \(expected.size)", part: "file")
        }
        readEnds()
    }

    deinit { file.close() }

    // MARK: Header and footer

    private func readEnds() {
        guard size >= UInt64(SSTableFormat.headerSize + SSTableFormat.footerSize) else {
            add(
                0,
                size,
                "the file is too short for a table: \(size) bytes, expected at least \(SSTableFormat.headerSize + SSTableFormat.footerSize)",
                part: "file"
            )
            return
        }
        let footer = readFooter()
        readHeader(footer)
        uid = footer?.uid ?? uid ?? expected?.metadata.uid
        if let uid, let expected, expected.metadata.uid != uid {
            add(
                size - UInt64(SSTableFormat.footerSize),
                UInt64(SSTableFormat.footerSize),
                "uid \(hexadecimal(uid)), the manifest says \(hexadecimal(expected.metadata.uid)): this file is another table",
                part: "footer"
            )
        }
        guard uid != nil else { return }
        if let footer, readIndex(footer) {
            isIndexed = true
        } else {
            scan()
        }
        checkLayout(footer)
    }

    private func readFooter() -> SSTableFooter? {
        let offset = size - UInt64(SSTableFormat.footerSize)
        do throws(StorageError) { return try SSTableFooter(file, size: size) } catch {
            var finding = InspectionFinding(error, path)
            finding.part = "footer"
            if let bytes = read(offset, SSTableFormat.footerSize) {
                finding.flip = FlippedBit(in: bytes, at: offset) { bytes in
                    bytes.number(UInt64.self, at: 56) == SSTableFormat.footerMagic
                        && bytes.number(UInt32.self, at: 52) == SSTableChecksum.ofFooter(bytes)
                }
            }
            findings.append(finding)
            return nil
        }
    }

    private func readHeader(_ footer: SSTableFooter?) {
        guard let bytes = read(0, SSTableFormat.headerSize) else { return }
        let magic = bytes.number(UInt64.self, at: 0)
        let stored = bytes.number(UInt32.self, at: 12)
        let found = SSTableChecksum.ofHeader(bytes)
        let headerUID = bytes.number(UInt64.self, at: 16)
        let version = bytes.number(UInt16.self, at: 8)
        var problem: String?
        if magic != SSTableFormat.headerMagic {
            problem = "magic \(hexadecimal(magic)), expected \(hexadecimal(SSTableFormat.headerMagic))"
        } else if stored != found {
            problem = "header checksum \(hexadecimal(UInt64(found))), stored \(hexadecimal(UInt64(stored)))"
        } else if !SSTableFormat.versions.contains(version) {
            problem = "format version \(version); this program reads up to version \(SSTableFormat.extendedVersion)"
        } else if let footer, footer.version != UInt32(version) {
            problem = "format version \(version), the footer says \(footer.version)"
        } else if let footerUID = footer?.uid, footerUID != headerUID {
            problem = "uid \(hexadecimal(headerUID)), the footer says \(hexadecimal(footerUID))"
        }
        guard let problem else {
            uid = headerUID
            createdMilliseconds = bytes.number(UInt64.self, at: 24)
            return
        }
        var finding = InspectionFinding(
            file: path,
            length: UInt64(SSTableFormat.headerSize),
            what: problem,
            part: "header"
        )
        finding.flip = FlippedBit(in: bytes) { bytes in
            bytes.number(UInt64.self, at: 0) == SSTableFormat.headerMagic
                && bytes.number(UInt32.self, at: 12) == SSTableChecksum.ofHeader(bytes)
        }
        findings.append(finding)
    }

    // MARK: Index, filter, properties

    /// Reads the index; returns true on success, in which case `blocks` is complete.
    private func readIndex(_ footer: SSTableFooter) -> Bool {
        let (index, meta) = (InspectedBlock(.index, footer.index), InspectedBlock(.meta, footer.meta))
        let filterBlock = InspectedBlock(.filter, footer.filter)
        readFilter(filterBlock)
        readMeta(meta)
        var found = [filterBlock, index, meta]
        if let handle = properties?.ranges, !handle.isInside(size) {
            add(meta, "points to range deletions outside the file")
        } else if let handle = properties?.ranges {
            let block = InspectedBlock(.ranges, handle)
            readRanges(block)
            found.append(block)
        } else if properties != nil {
            knowsRanges = true
        }
        guard let raw = content(of: index), var listed = list(IndexBlock(raw.view), in: index) else { return false }
        withExtendedLifetime(raw) {}
        if isPartitioned(firstListed: listed.first?.handle) {
            let parts = listed.enumerated().map {
                InspectedBlock(.partition, $1.handle, number: $0, separator: $1.separator)
            }
            guard let entries = readPartitions(parts) else { return false }
            (found, listed) = (found + parts, entries)
        }
        found += listed.enumerated().map { InspectedBlock(.data, $1.handle, number: $0, separator: $1.separator) }
        blocks = found.ordered { $0.offset < $1.offset }
        return true
    }

    private typealias Listed = (separator: [UInt8], handle: BlockHandle)

    /// Decodes the index in `block`; if it is malformed, records a finding and returns nil.
    private func list(_ index: IndexBlock?, in block: InspectedBlock) -> [Listed]? {
        var listed: [Listed] = []
        for number in 0..<(index?.count ?? 1) {
            guard let entry = try? index?.entry(at: number) else {
                add(block, "its entries are malformed")
                return nil
            }
            guard let handle = BlockHandle(entry.handle), handle.isInside(size) else {
                add(block, "entry \(number) does not point to a block inside the file")
                return nil
            }
            listed.append((entry.separator.array, handle))
        }
        return listed
    }

    /// Without the properties, the type of the first block that the index lists must tell.
    private func isPartitioned(firstListed handle: BlockHandle?) -> Bool {
        properties.map { !$0.partitionEnds.isEmpty }
            ?? (handle.flatMap { read($0.offset, 1) } == [SSTableFormat.BlockType.partition])
    }

    /// Returns the data blocks that the partitions list; nil if any partition is unreadable.
    private func readPartitions(_ parts: [InspectedBlock]) -> [Listed]? {
        var (listed, ends, filters) = ([Listed](), [UInt32](), partitions)
        for part in parts {
            guard let raw = content(of: part) else { continue }
            guard let partition = IndexPartition(raw) else {
                add(part, "not a partition: \(raw.count) bytes")
                continue
            }
            guard let entries = partition.withIndex({ list($0, in: part) }) else { continue }
            guard let separator = part.separator, entries.last?.separator == separator else {
                add(part, "its last key differs from its key in the index")
                continue
            }
            listed += entries
            ends.append(UInt32(clamping: listed.count))
            filters.append((separator, partition.filter))
        }
        guard filters.count == parts.count else { return nil }
        if let properties, properties.partitionEnds != ends {
            add(0, size, "the partitions do not have the numbers of blocks that the properties say", part: "file")
        }
        partitions = filters
        return listed
    }

    private func readFilter(_ block: InspectedBlock) {
        guard let raw = content(of: block) else { return }
        filter = try? BloomView(raw)
        if filter == nil { add(block, "not a filter: \(raw.count) bytes") }
    }

    private func readMeta(_ block: InspectedBlock) {
        guard let raw = content(of: block) else { return }
        do throws(DecodingError) { properties = try SSTableProperties(decoding: raw.view.buffer) } catch {
            add(block, "properties: \(error)")
        }
    }

    private func readRanges(_ block: InspectedBlock) {
        guard let raw = content(of: block) else { return }
        do throws(DecodingError) {
            ranges = try SSTableProperties.decodeRanges(raw.view.buffer).tombstones.map {
                InspectedRange(start: $0.start, end: $0.end, sequence: $0.sequence)
            }
            knowsRanges = true
        } catch {
            add(block, "range deletions: \(error)")
        }
    }

    /// Finds the blocks by their headers and checksums, for a table without a readable index.
    private func scan() {
        guard let uid else { return }
        var numbers: [InspectedBlock.Kind: Int] = [:]
        var scanner = BlockScanner(file: file, uid: uid, size: size)
        while let (kind, handle) = scanner.next() {
            let number = numbers[kind, default: 0]
            numbers[kind] = number + 1
            let block = InspectedBlock(kind, handle, number: number)
            blocks.append(block)
            switch kind {
            case .data, .index, .partition: break
            case .filter: if filter == nil { readFilter(block) }
            case .meta: if properties == nil { readMeta(block) }
            case .ranges: if ranges.isEmpty { readRanges(block) }
            }
        }
        if let properties, properties.ranges == nil { knowsRanges = true }
    }

    /// Checks that the blocks are contiguous from the header to the footer.
    private func checkLayout(_ footer: SSTableFooter?) {
        var next = UInt64(SSTableFormat.headerSize)
        for block in blocks {
            if block.offset != next {
                let (low, high) = (min(next, block.offset), max(next, block.offset))
                add(low, high - low, "no block begins at \(next); the next one is \(block.name) at \(block.offset)")
            }
            next = block.offset + UInt64(block.length)
        }
        let end = size - UInt64(SSTableFormat.footerSize)
        if next != end {
            let (low, high) = (min(next, end), max(next, end))
            add(low, high - low, "the blocks end at \(next), the footer begins at \(end)")
        }
        if isIndexed, let footer, Int(footer.blockCount) != blocks.count {
            add(end, UInt64(SSTableFormat.footerSize), "\(blocks.count) blocks, the footer says \(footer.blockCount)")
        }
    }

    // MARK: Blocks

    /// The raw bytes of a block; if it is unreadable, records a finding and returns nil.
    func content(of block: InspectedBlock) -> Block? {
        guard let uid else { return nil }
        let reader = BlockFile(file: file, uid: uid, size: size, scratches: scratches)
        do throws(StorageError) {
            return try reader.read(block.handle, type: block.kind.rawValue)
        } catch {
            guard !findings.contains(where: { $0.offset == block.offset && $0.part == block.name }) else { return nil }
            var finding = InspectionFinding(error, path)
            finding.part = block.name
            finding.flip = flip(of: block, uid)
            if block.kind == .data { (finding.firstKey, finding.lastKey) = keyRange(of: block) }
            findings.append(finding)
            return nil
        }
    }

    private func flip(of block: InspectedBlock, _ uid: UInt64) -> FlippedBit? {
        guard UInt64(block.length) <= size, let bytes = read(block.offset, Int(block.length)),
            bytes.count > SSTableFormat.blockHeaderSize
        else { return nil }
        let found = SSTableChecksum.ofBlock(uid: uid, offset: block.offset, stored: bytes)
        let difference = found ^ bytes.number(UInt32.self, at: 12)
        if difference.nonzeroBitCount == 1 {
            let bit = difference.trailingZeroBitCount
            return FlippedBit(byte: block.offset + 12 + UInt64(bit / 8), bit: bit % 8)
        }
        // The checksum covers the whole block except its own four-byte field.
        guard let flipped = CRC32C.flippedBit(count: bytes.count - 4, difference: difference) else { return nil }
        let byte = flipped / 8 < 12 ? flipped / 8 : flipped / 8 + 4
        return FlippedBit(byte: block.offset + UInt64(byte), bit: flipped % 8)
    }

    /// The key range of a data block, according to the index.
    package func keyRange(of block: InspectedBlock) -> (first: [UInt8]?, last: [UInt8]?) {
        let before = blocks.last { $0.kind == .data && $0.number == block.number - 1 }
        return (before?.separator ?? properties?.smallest ?? expected?.metadata.smallest, block.separator)
    }

    /// The entries of a data block, oldest version last; if it is unreadable, records a finding and returns nil.
    ///
    /// This reads no value file; see `resolved`.
    package func entries(of block: InspectedBlock) -> [InspectedEntry]? {
        guard let raw = content(of: block) else { return nil }
        guard let entries = parse(raw.view) else {
            add(block, "malformed entries")
            return nil
        }
        return entries
    }

    /// Returns the entry with its whole value; if its value file lacks it, records a finding and returns it unchanged.
    package func resolved(_ entry: InspectedEntry) -> InspectedEntry {
        guard let (id, length) = entry.reference else { return entry }
        switch values.value(id, of: entry.key, length: length) {
        case .success(let value):
            return InspectedEntry(key: entry.key, sequence: entry.sequence, isDeletion: false, value: value)
        case .failure(var finding):
            let position = lostValues[id.origin]?.finding ?? findings.count
            lostValues[id.origin, default: (position, [])].ordinals.insert(id.ordinal)
            (finding.firstKey, finding.lastKey) = (entry.key, entry.key)
            if position == findings.count { findings.append(finding) }
            if compareKeys(entry.key, findings[position].firstKey ?? []) < 0 { findings[position].firstKey = entry.key }
            if compareKeys(entry.key, findings[position].lastKey ?? []) > 0 { findings[position].lastKey = entry.key }
            let count = lostValues[id.origin]?.ordinals.count ?? 1
            findings[position].lost = count == 1 ? "the value of this key" : "the values of \(count) keys in this range"
            return entry
        }
    }

    private func parse(_ raw: ByteView) -> [InspectedEntry]? {
        var cursor = BlockCursor()
        defer { cursor.destroy() }
        cursor.open(raw)
        cursor.seekToFirst()
        var entries: [InspectedEntry] = []
        while cursor.isValid {
            var entry = InspectedEntry(
                key: cursor.key.array,
                sequence: EntryTag.sequence(cursor.tag),
                isDeletion: !EntryTag.holdsValue(cursor.tag),
                value: cursor.value.array
            )
            if EntryTag.isSeparated(cursor.tag) {
                guard let reference = ValueReference(cursor.value) else { return nil }
                (entry.value, entry.reference) = (reference.head.array, (reference.id, reference.length))
            }
            entries.append(entry)
            cursor.next()
        }
        return cursor.isCorrupt ? nil : entries
    }

    // MARK: Helpers

    func add(_ offset: UInt64, _ length: UInt64, _ what: String, part: String? = nil) {
        findings.append(InspectionFinding(file: path, offset: offset, length: length, what: what, part: part))
    }

    /// Adds a description of the lost data to every finding about a data block.
    func setLost(_ text: String) {
        for index in findings.indices where findings[index].part?.hasPrefix("data block") == true {
            findings[index].lost = text
        }
    }

    func add(_ block: InspectedBlock, _ what: String) {
        var finding = InspectionFinding(
            file: path,
            offset: block.offset,
            length: UInt64(block.length),
            what: what,
            part: block.name
        )
        if block.kind == .data { (finding.firstKey, finding.lastKey) = keyRange(of: block) }
        findings.append(finding)
    }

    /// Reads `count` bytes at `offset`; on failure, records a finding and returns nil.
    private func read(_ offset: UInt64, _ count: Int) -> [UInt8]? {
        do throws(StorageError) { return try SSTableFooter.read(file, offset, count) } catch {
            findings.append(InspectionFinding(error, path))
            return nil
        }
    }
}
