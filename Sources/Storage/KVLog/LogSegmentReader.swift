import KVBase
package import KVEnvironment

/// Reads the records of one file in order, and classifies the file's end.
///
/// 1. `next` reads chunks until a record is complete. A single-chunk record is returned without copying.
/// 2. At the first invalid chunk, it scans the rest of the file. If a later chunk records this position as durable, the
///    file is corrupt. Other non-zero bytes mean a torn tail, and only zeros mean a clean end.
/// 3. If the successor's header gives a `limit`, all bytes before it must be valid, and none after it are read.
///
/// No input can make it trap or hang. Not thread-safe.
package final class LogSegmentReader {
    /// The record's kind, after `next` returned true.
    package private(set) var kind = LogRecordKind.header
    /// The current record's bytes, without its kind byte.
    ///
    /// They are valid until the next call to `next`.
    package private(set) var payload = UnsafeRawBufferPointer(start: nil, count: 0)
    /// The file offset of the record's first chunk.
    package private(set) var recordOffset: UInt64 = 0
    /// The file offset just after the last complete record.
    package private(set) var endOffset: UInt64 = 0
    /// The highest durable log position recorded in any chunk read so far.
    package private(set) var provenThrough: UInt64 = 0
    /// How the file ends, after `next` returned false.
    package private(set) var verdict: LogVerdict?
    /// The file's number; taken from its first chunk if the caller gave none.
    package private(set) var number: UInt32
    /// The log position of the file's first byte; the caller sets it after reading the header.
    package var start: UInt64 = 0 {
        didSet { provenThrough = max(provenThrough, start) }
    }

    private let file: any File
    private var size: UInt64
    /// The segment's length according to its successor's header; nil for the last segment.
    private let limit: UInt64?
    /// Where the next chunk is looked for.
    private var offset: UInt64 = 0
    private let window: UnsafeMutableRawBufferPointer
    private var windowStart: UInt64 = 0
    private var windowCount = 0
    /// The buffer in which a record of several chunks is assembled.
    private var gathered = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var gatheredCount = 0

    /// Creates a reader at the start of `file`.
    ///
    /// If `number` is 0, the reader takes the file number from the first chunk.
    package init(
        _ file: any File,
        number: UInt32 = 0,
        limit: UInt64? = nil,
        windowBlocks: Int = 8
    ) throws(FileError) {
        self.file = file
        self.number = number
        self.limit = limit
        size = try file.size()
        window = .allocate(byteCount: max(1, windowBlocks) * LogFormat.blockBytes, alignment: 16)
    }

    deinit {
        window.deallocate()
        gathered.deallocate()
    }

    /// Moves to the record at `offset`, and discards buffered bytes.
    package func seek(to offset: UInt64) throws(FileError) {
        size = try file.size()
        self.offset = offset
        endOffset = offset
        windowCount = 0
        verdict = nil
    }

    /// Advances to the next record; at the end, sets `verdict` and returns false.
    package func next() -> Bool {
        guard verdict == nil else { return false }
        do {
            return try findRecord()
        } catch {
            verdict = .inputOutput(error)
            return false
        }
    }

    /// Where the last whole record ends.
    package var endLocation: LogLocation { location(endOffset) }

    /// The record that `next` has found, in a file that begins at the position `start`.
    func record(sequence: UInt64, start: UInt64) -> LogRecord {
        let location = LogRecordLocation(number: number, offset: recordOffset, position: start + recordOffset)
        return LogRecord(kind: kind, payload: payload, location: location, sequence: sequence)
    }

    private func location(_ offset: UInt64) -> LogLocation {
        LogLocation(path: file.path, offset: offset, position: start &+ offset)
    }

    private func findRecord() throws(FileError) -> Bool {
        gatheredCount = 0
        var isInside = false
        while true {
            guard try skipBlockEnd() else { return try stop(isInside ? recordOffset : offset, isInside: isInside) }
            if let limit, offset >= limit {
                guard offset == limit, !isInside else { return try stop(isInside ? recordOffset : endOffset) }
                verdict = .cleanEnd(location(limit), isClosed: false)
                return false
            }
            if !isInside { recordOffset = offset }
            guard let chunk = try chunk(at: offset) else { return try stop(recordOffset, isInside: isInside) }
            switch chunk.position {
            case .zeroed:
                return try stop(recordOffset, isInside: isInside)
            case .endOfFile:
                guard !isInside else { return try stop(recordOffset, isInside: true) }
                note(chunk)
                endOffset = offset
                try takeSecondEnd()
                if let limit, limit != endOffset {
                    verdict = .corruption(location(endOffset), provenDurableThrough: start &+ limit, .badChunk)
                } else {
                    verdict = .cleanEnd(location(endOffset), isClosed: true)
                }
                return false
            case .full:
                guard !isInside else { return try stop(recordOffset, isInside: true) }
                note(chunk)
                endOffset = offset
                // An empty chunk only carries a durable position.
                if chunk.payload.isEmpty { continue }
                return deliver(chunk.payload)
            case .first:
                guard !isInside else { return try stop(recordOffset, isInside: true) }
                isInside = true
            case .middle, .last:
                guard isInside else { return try stop(recordOffset) }
            }
            guard gatheredCount + chunk.payload.count <= LogFormat.recordBytesMax else {
                return try stop(recordOffset, isInside: true)
            }
            gather(chunk.payload)
            note(chunk)
            if chunk.position == .last {
                guard gatheredCount > 0 else { return try stop(recordOffset, isInside: true) }
                endOffset = offset
                return deliver(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(gathered)[..<gatheredCount]))
            }
        }
    }

    private func deliver(_ record: UnsafeRawBufferPointer) -> Bool {
        kind = LogRecordKind(rawValue: record[0])
        payload = UnsafeRawBufferPointer(rebasing: record[1...])
        return true
    }

    private func note(_ chunk: Chunk) {
        offset += UInt64(LogFormat.chunkHeaderBytes + chunk.payload.count)
        provenThrough = max(provenThrough, chunk.synced)
    }

    /// Skips the padding at the end of a block; returns false unless it is all zeros.
    private func skipBlockEnd() throws(FileError) -> Bool {
        let left = UInt64(LogFormat.blockBytes) - offset % UInt64(LogFormat.blockBytes)
        guard left < UInt64(LogFormat.chunkHeaderBytes) else { return true }
        if let limit, offset == limit { return true }
        if offset < size {
            let block = offset - offset % UInt64(LogFormat.blockBytes)
            let bytes = try bytes(ofBlock: block)
            let rest = min(Int(offset - block), bytes.count)
            guard Self.isZero(UnsafeRawBufferPointer(rebasing: bytes[rest...])) else { return false }
        }
        offset += left
        return true
    }

    /// Reads the second end-of-file chunk.
    ///
    /// A clean close writes two such chunks with a sync in between, so that damage to either chunk is detectable.
    private func takeSecondEnd() throws(FileError) {
        if let limit, offset >= limit { return }
        let before = offset
        if try skipBlockEnd(), let chunk = try chunk(at: offset), chunk.position == .endOfFile {
            note(chunk)
            endOffset = offset
        } else {
            offset = before
        }
    }

    // MARK: Verdicts

    /// Decides whether an invalid or out-of-order chunk means corruption, a torn tail or a clean end, and sets
    /// `verdict`.
    ///
    /// The `cut` parameter is the file offset at which the last complete record ends.
    private func stop(_ cut: UInt64, isInside: Bool = false) throws(FileError) -> Bool {
        if let limit {
            verdict = .corruption(location(offset), provenDurableThrough: start &+ limit, .badChunk)
            return false
        }
        let behind = try evidence(from: offset, claiming: start &+ cut)
        if let proven = behind.proven {
            verdict = .corruption(location(offset), provenDurableThrough: max(proven, provenThrough), .badChunk)
        } else if provenThrough > start &+ cut {
            verdict = .corruption(location(offset), provenDurableThrough: provenThrough, .badChunk)
        } else if isInside || behind.hasData {
            verdict = .tornTail(location(endOffset))
        } else {
            verdict = .cleanEnd(location(endOffset), isClosed: false)
        }
        return false
    }

    /// Scans the rest of the file for evidence that distinguishes corruption from a torn tail.
    ///
    /// It looks for non-zero bytes, and for chunks that record a durable position beyond the log position `cut`. Chunk
    /// boundaries are unknown after damage, so every offset is tried. Checking the file number first keeps this fast.
    private func evidence(from: UInt64, claiming cut: UInt64) throws(FileError) -> (proven: UInt64?, hasData: Bool) {
        var proven: UInt64?
        var hasData = false
        var block = from - from % UInt64(LogFormat.blockBytes)
        while block < size {
            let bytes = try bytes(ofBlock: block)
            var inBlock = block < from ? Int(from - block) : 0
            if Self.isZero(UnsafeRawBufferPointer(rebasing: bytes[min(inBlock, bytes.count)...])) {
                block += UInt64(LogFormat.blockBytes)
                continue
            }
            hasData = true
            while inBlock + LogFormat.chunkHeaderBytes <= bytes.count {
                let found = UInt32(
                    littleEndian: bytes.loadUnaligned(fromByteOffset: inBlock + LogFormat.numberOffset, as: UInt32.self)
                )
                if found == number, let chunk = chunk(in: bytes, at: inBlock, fileOffset: block + UInt64(inBlock)),
                    chunk.position != .zeroed, chunk.synced > cut
                {
                    proven = max(proven ?? 0, chunk.synced)
                }
                inBlock += 1
            }
            block += UInt64(LogFormat.blockBytes)
        }
        return (proven, hasData)
    }

    private static func isZero(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var offset = 0
        while offset + 8 <= bytes.count {
            if bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) != 0 { return false }
            offset += 8
        }
        return bytes[offset...].allSatisfy { $0 == 0 }
    }

    // MARK: Resuming after damage

    /// Skips to the next valid start of a record at or after `offset`, for salvage tools.
    ///
    /// Returns the new offset, or nil if no record follows.
    package func resume(from offset: UInt64) throws(FileError) -> UInt64? {
        var block = offset - offset % UInt64(LogFormat.blockBytes)
        while block < size {
            let bytes = try bytes(ofBlock: block)
            var inBlock = block < offset ? Int(offset - block) : 0
            while inBlock + LogFormat.chunkHeaderBytes <= bytes.count {
                let chunkOffset = block + UInt64(inBlock)
                if bytes[inBlock + LogFormat.positionOffset] != 0,
                    let chunk = chunk(in: bytes, at: inBlock, fileOffset: chunkOffset),
                    chunk.position == .full || chunk.position == .first || chunk.position == .endOfFile
                {
                    self.offset = chunkOffset
                    endOffset = chunkOffset
                    verdict = nil
                    return chunkOffset
                }
                inBlock += 1
            }
            block += UInt64(LogFormat.blockBytes)
        }
        return nil
    }

    // MARK: Chunks

    private struct Chunk {
        let position: LogFormat.Position
        let synced: UInt64
        let payload: UnsafeRawBufferPointer
    }

    private func chunk(at offset: UInt64) throws(FileError) -> Chunk? {
        let block = offset - offset % UInt64(LogFormat.blockBytes)
        guard block < size else { return nil }
        let bytes = try bytes(ofBlock: block)
        let inBlock = Int(offset - block)
        guard inBlock + LogFormat.chunkHeaderBytes <= bytes.count else { return nil }
        if number == 0 {
            number = UInt32(
                littleEndian: bytes.loadUnaligned(fromByteOffset: inBlock + LogFormat.numberOffset, as: UInt32.self)
            )
        }
        return chunk(in: bytes, at: inBlock, fileOffset: offset)
    }

    /// Parses the chunk at `offset` in a block; nil if it is invalid.
    ///
    /// An all-zero header yields a `zeroed` chunk.
    private func chunk(in bytes: UnsafeRawBufferPointer, at offset: Int, fileOffset: UInt64) -> Chunk? {
        let header = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + LogFormat.chunkHeaderBytes)])
        let length = Int(
            UInt16(littleEndian: header.loadUnaligned(fromByteOffset: LogFormat.lengthOffset, as: UInt16.self))
        )
        guard let position = LogFormat.Position(rawValue: header[LogFormat.positionOffset]) else { return nil }
        if position == .zeroed {
            guard Self.isZero(header) else { return nil }
            return Chunk(position: .zeroed, synced: 0, payload: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        let payloadStart = offset + LogFormat.chunkHeaderBytes
        guard payloadStart + length <= bytes.count, header[LogFormat.flagsOffset] == 0 else { return nil }
        let found = UInt32(littleEndian: header.loadUnaligned(fromByteOffset: LogFormat.numberOffset, as: UInt32.self))
        guard found == number else { return nil }
        let synced = UInt64(littleEndian: header.loadUnaligned(fromByteOffset: LogFormat.syncedOffset, as: UInt64.self))
        let checked = UnsafeRawBufferPointer(
            rebasing: bytes[(offset + LogFormat.lengthOffset)..<(payloadStart + length)]
        )
        let checksum = UInt32(
            littleEndian: header.loadUnaligned(fromByteOffset: LogFormat.checksumOffset, as: UInt32.self)
        )
        guard CRC32C.checksum(checked) == checksum else { return nil }
        // Reject a chunk that claims that the log was durable beyond the chunk's own position. Skip this check for the
        // file's first chunk, because the file's position in the log is not known yet.
        guard fileOffset == 0 || synced <= start &+ fileOffset else { return nil }
        if position == .endOfFile && length != 0 { return nil }
        return Chunk(
            position: position,
            synced: synced,
            payload: UnsafeRawBufferPointer(rebasing: bytes[payloadStart..<(payloadStart + length)])
        )
    }

    private func bytes(ofBlock block: UInt64) throws(FileError) -> UnsafeRawBufferPointer {
        let isThere =
            block >= windowStart
            && (block + UInt64(LogFormat.blockBytes) <= windowStart + UInt64(windowCount)
                || (windowCount > 0 && windowStart + UInt64(windowCount) == size && block < size))
        if !isThere {
            windowStart = block
            windowCount = 0
            try file.fill(window, at: block, count: &windowCount)
            // Ignore bytes that were appended after reading began.
            windowCount = Int(min(UInt64(windowCount), size > block ? size - block : 0))
        }
        let from = Int(block - windowStart)
        return UnsafeRawBufferPointer(rebasing: window[from..<max(from, min(from + LogFormat.blockBytes, windowCount))])
    }

    private func gather(_ bytes: UnsafeRawBufferPointer) {
        if gatheredCount + bytes.count > gathered.count {
            let larger = UnsafeMutableRawBufferPointer.allocate(
                byteCount: max(2 * gathered.count, gatheredCount + bytes.count, 4 * LogFormat.blockBytes),
                alignment: 16
            )
            if gatheredCount > 0 {
                larger.copyMemory(from: UnsafeRawBufferPointer(rebasing: gathered[..<gatheredCount]))
            }
            gathered.deallocate()
            gathered = larger
        }
        guard !bytes.isEmpty else { return }
        UnsafeMutableRawBufferPointer(rebasing: gathered[gatheredCount..<(gatheredCount + bytes.count)]).copyMemory(
            from: bytes
        )
        gatheredCount += bytes.count
    }
}
