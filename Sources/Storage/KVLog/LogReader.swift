import KVBase
package import KVEnvironment

package struct LogRecord {
    package let kind: LogRecordKind
    /// The record's bytes after its kind field; valid only during the callback.
    package let payload: UnsafeRawBufferPointer
    package let location: LogRecordLocation
    /// The record's number within the whole log, starting at 1.
    package let sequence: UInt64
}

/// One file of a log.
package struct LogSegment: Equatable, Sendable {
    package var number: UInt32
    package var path: String
    /// The offset of the segment's first byte from the start of the whole log.
    package var start: UInt64
    /// The number of valid log bytes that were read from this segment.
    package var length: UInt64
    /// The number of records read from this segment, excluding the header.
    package var recordCount: UInt64
}

/// A summary of a log, without its records.
package struct LogContents: Equatable, Sendable {
    /// The files, oldest first.
    package var segments: [LogSegment] = []
    /// The position after the last whole record.
    package var end: UInt64 = 0
    /// The highest durable log position recorded in any chunk.
    package var provenThrough: UInt64 = 0
    /// The number of the last record.
    package var lastSequence: UInt64 = 0
    package var verdict: LogVerdict

    /// A log that holds nothing yet.
    package init(emptyIn directory: String) {
        verdict = .cleanEnd(LogLocation(path: directory, offset: 0, position: 0), isClosed: true)
    }

    init(verdict: LogVerdict) {
        self.verdict = verdict
    }
}

package enum LogReader {
    /// Reads a single-file log and passes each record to `body`, in order.
    ///
    /// A `number` of 0 or an `identity` of nil accepts any value.
    /// - Throws: `foreign`, `unsupportedVersion`, or an error from `body`. Damage is returned as a verdict.
    package static func read(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32 = 0,
        identity: [UInt8]? = nil,
        _ body: (LogRecord) throws(LogError) -> Void
    ) throws(LogError) -> LogContents {
        switch try openSegment(fileSystem, path: path, number: number, identity: identity) {
        case .failed(let verdict): return LogContents(verdict: verdict)
        case .opened(let opened):
            var contents = LogContents(emptyIn: path)
            contents.verdict = try readRecords(opened, limit: nil, fileSystem, &contents, body)
            return contents
        }
    }

    /// Reads the segments in `directory` and passes each record to `body`, in order.
    ///
    /// It modifies nothing, and stops at the first damage. A missing oldest segment is not damage, because only the
    /// owner knows which segments it dropped.
    /// - Throws: `foreign`, `unsupportedVersion`, or an error from `body`. Damage is returned as a verdict.
    package static func readSegments(
        _ fileSystem: any FileSystem,
        directory: String,
        identity: [UInt8]? = nil,
        _ body: (LogRecord) throws(LogError) -> Void
    ) throws(LogError) -> LogContents {
        let numbers: [UInt32]
        do {
            numbers = try fileSystem.list(directory).compactMap(LogFormat.segmentNumber).ordered()
        } catch {
            return LogContents(verdict: .inputOutput(error))
        }
        var contents = LogContents(emptyIn: directory)
        var next = try numbers.first.map { (number) throws(LogError) in
            try openSegment(fileSystem, directory, number, identity)
        }
        for (index, number) in numbers.enumerated() {
            guard let this = next else { break }
            guard case .opened(let opened) = this else {
                if case .failed(let verdict) = this { contents.verdict = verdict }
                return contents
            }
            if let verdict = verdictOfConnection(contents, opened, isFirst: index == 0) {
                contents.verdict = verdict
                return contents
            }
            var limit: UInt64?
            next = nil
            if index + 1 < numbers.count {
                let following = try openSegment(fileSystem, directory, numbers[index + 1], identity)
                next = following
                // Only the successor's header says where this segment ends, so reading cannot continue without it.
                guard case .opened(let successor) = following else {
                    if case .failed(let verdict) = following { contents.verdict = verdict }
                    return contents
                }
                if successor.header.predecessorNumber == number { limit = successor.header.predecessorLength }
            }
            contents.verdict = try readRecords(opened, limit: limit, fileSystem, &contents, body)
            if index + 1 < numbers.count {
                guard case .cleanEnd = contents.verdict else {
                    // Only the last segment may be torn.
                    if case .tornTail(let location) = contents.verdict, case .opened(let successor) = next {
                        contents.verdict = .corruption(
                            location,
                            provenDurableThrough: successor.header.start,
                            .badChunk
                        )
                    }
                    return contents
                }
            }
        }
        try checkEnd(fileSystem, directory, &contents)
        return contents
    }

    /// Detects the loss of the last segment, or part of it, by comparing the record count with `LogEnd`.
    private static func checkEnd(
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ contents: inout LogContents
    ) throws(LogError) {
        let end: LogEnd
        do throws(FileError) { end = try LogEnd(fileSystem, directory: directory) } catch { throw .file(error) }
        guard case .through(let last) = end, last > contents.lastSequence else { return }
        switch contents.verdict {
        case .cleanEnd(let location, _), .tornTail(let location):
            let damage = LogDamage.lostEnd(expected: last, found: contents.lastSequence)
            contents.verdict = .corruption(location, provenDurableThrough: location.position, damage)
        case .corruption, .inputOutput: break
        }
    }

    // MARK: Internals

    struct OpenedSegment {
        let file: any File
        let reader: LogSegmentReader
        let header: LogHeader
        let number: UInt32
    }

    enum Opening {
        case opened(OpenedSegment)
        case failed(LogVerdict)
    }

    private static func openSegment(
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ number: UInt32,
        _ identity: [UInt8]?
    ) throws(LogError) -> Opening {
        let path = directory + "/" + LogFormat.segmentName(number)
        return try openSegment(fileSystem, path: path, number: number, identity: identity)
    }

    /// Opens a file and reads its header record.
    static func openSegment(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32,
        identity: [UInt8]?
    ) throws(LogError) -> Opening {
        let file: any File
        let reader: LogSegmentReader
        do {
            file = try fileSystem.open(path, .read)
            reader = try LogSegmentReader(file, number: number)
        } catch {
            return .failed(.inputOutput(error))
        }
        let location = LogLocation(path: path, offset: 0, position: 0)
        guard reader.next(), reader.kind == .header, reader.recordOffset == 0 else {
            if case .inputOutput(let error) = reader.verdict { return .failed(.inputOutput(error)) }
            // A segment gets its final name only after its header is synced, so a bad header means corruption.
            return .failed(.corruption(location, provenDurableThrough: reader.provenThrough, .badHeader))
        }
        let header: LogHeader
        do throws(LogHeader.HeaderError) {
            header = try LogHeader(decoding: reader.payload)
        } catch {
            switch error {
            case .version(let version): throw .unsupportedVersion(path: path, version: version)
            case .malformed: return .failed(.corruption(location, provenDurableThrough: 0, .badHeader))
            }
        }
        if let identity, identity != header.identity {
            throw .foreign(path: path, expected: identity, found: header.identity)
        }
        reader.start = header.start
        return .opened(OpenedSegment(file: file, reader: reader, header: header, number: reader.number))
    }

    /// Returns a corruption verdict if a segment does not start where the previous segment ends, and nil otherwise.
    static func verdictOfConnection(
        _ contents: LogContents,
        _ opened: OpenedSegment,
        isFirst: Bool
    ) -> LogVerdict? {
        guard !isFirst, let before = contents.segments.last else { return nil }
        let header = opened.header
        let location = LogLocation(path: opened.file.path, offset: 0, position: header.start)
        func damage(_ damage: LogDamage) -> LogVerdict {
            .corruption(location, provenDurableThrough: header.start, damage)
        }
        if header.predecessorNumber != before.number { return damage(.missingSegment(header.predecessorNumber)) }
        if header.start != before.start + before.length {
            return damage(.disconnected(expected: before.start + before.length, found: header.start))
        }
        if header.lastSequence != contents.lastSequence {
            return damage(.recordCount(expected: header.lastSequence, found: contents.lastSequence))
        }
        return nil
    }

    static func readRecords(
        _ opened: OpenedSegment,
        limit: UInt64?,
        _ fileSystem: any FileSystem,
        _ contents: inout LogContents,
        _ body: (LogRecord) throws(LogError) -> Void
    ) throws(LogError) -> LogVerdict {
        defer { opened.file.close() }
        let header = opened.header
        let path = opened.file.path
        var segment = LogSegment(number: opened.number, path: path, start: header.start, length: 0, recordCount: 0)
        contents.lastSequence = header.lastSequence
        contents.segments.append(segment)
        let reader: LogSegmentReader
        do {
            if let limit {
                let size = try opened.file.size()
                if size < limit {
                    return .corruption(
                        LogLocation(path: path, offset: size, position: header.start + size),
                        provenDurableThrough: header.start + limit,
                        .shortFile(expected: limit, found: size)
                    )
                }
            }
            reader = try LogSegmentReader(opened.file, number: opened.number, limit: limit)
        } catch {
            return .inputOutput(error)
        }
        reader.start = header.start
        var isHeader = true
        while reader.next() {
            if isHeader {
                isHeader = false
                continue
            }
            guard reader.kind != .header else {
                return .corruption(
                    LogLocation(path: path, offset: reader.recordOffset, position: header.start + reader.recordOffset),
                    provenDurableThrough: reader.provenThrough,
                    .badRecord
                )
            }
            segment.recordCount += 1
            segment.length = reader.endOffset
            contents.lastSequence += 1
            contents.end = header.start + reader.endOffset
            contents.segments[contents.segments.count - 1] = segment
            try body(reader.record(sequence: contents.lastSequence, start: header.start))
        }
        segment.length = reader.endOffset
        contents.segments[contents.segments.count - 1] = segment
        contents.end = header.start + reader.endOffset
        contents.provenThrough = max(contents.provenThrough, reader.provenThrough)
        return reader.verdict ?? .cleanEnd(reader.endLocation, isClosed: false)
    }
}
