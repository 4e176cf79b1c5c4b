import KVBase
package import KVEnvironment

package struct LogFileReport: Equatable, Sendable {
    package var path: String
    /// The file's number, from its name or its first chunk.
    package var number: UInt32
    /// The file's size in bytes.
    package var size: UInt64
    /// The file's header record; nil if the header is unreadable.
    package var header: LogHeader?
    /// The offset at which the log's data ends.
    package var length: UInt64 = 0
    /// How many records were read, excluding the header.
    package var recordCount: UInt64 = 0
    /// The highest durable log position recorded in this file's chunks.
    package var provenThrough: UInt64 = 0
    /// The state of the file's end: clean, torn or damaged.
    package var verdict: LogVerdict
    /// The offset of the first non-zero byte after a clean end.
    package var slackOffset: UInt64?
    /// Set if the file does not belong to this log or has an unsupported version.
    package var refusal: LogError?

    /// Whether the file is damaged; a torn tail does not count as damage.
    package var isDamaged: Bool { refusal != nil || slackOffset != nil || !verdict.isUsable }

    /// Whether the last writer closed the file cleanly.
    package var isClosed: Bool {
        if case .cleanEnd(_, let isClosed) = verdict { isClosed } else { false }
    }
}

/// Inspects a log file by file, read-only, for the offline tools.
///
/// It reaches the same verdicts as `LogReader`. It also checks the bytes after each file's end, and continues with the
/// next file after damage.
package enum LogInspection {
    /// Inspects every segment in `directory`, oldest first, and passes each valid record to `body`.
    /// - Throws: if the directory cannot be listed.
    package static func segments(
        _ fileSystem: any FileSystem,
        directory: String,
        identity: [UInt8]? = nil,
        _ body: (LogRecord) -> Void = { _ in }
    ) throws(FileError) -> [LogFileReport] {
        let numbers = try fileSystem.list(directory).compactMap(LogFormat.segmentNumber).ordered()
        var reports: [LogFileReport] = []
        var contents = LogContents(emptyIn: directory)
        for (index, number) in numbers.enumerated() {
            let path = directory + "/" + LogFormat.segmentName(number)
            var limit: UInt64?
            if index + 1 < numbers.count {
                let next = directory + "/" + LogFormat.segmentName(numbers[index + 1])
                let header = self.header(fileSystem, path: next, number: numbers[index + 1])
                if header?.predecessorNumber == number { limit = header?.predecessorLength }
            }
            var report = file(
                fileSystem,
                path: path,
                number: number,
                identity: identity,
                limit: limit,
                contents: &contents,
                isFirst: index == 0 || reports.last?.isDamaged == true,
                body
            )
            let isLast = index + 1 == numbers.count
            if !isLast, case .tornTail(let location) = report.verdict {
                // Only the last segment may be torn.
                report.verdict = .corruption(location, provenDurableThrough: location.position, .badChunk)
            }
            reports.append(report)
        }
        // An empty, unclosed last segment suggests that the process crashed while it was opening the log. In that case,
        // do not report leftover bytes at the end of the previous segment as damage.
        if reports.count > 1, reports[reports.count - 1].recordCount == 0, !reports[reports.count - 1].isClosed {
            reports[reports.count - 2].slackOffset = nil
        }
        return reports
    }

    /// Inspects a single-file log, or one segment on its own.
    package static func file(
        _ fileSystem: any FileSystem,
        path: String,
        _ body: (LogRecord) -> Void = { _ in }
    ) -> LogFileReport {
        let name = fileName(of: path)
        var contents = LogContents(emptyIn: path)
        return file(
            fileSystem,
            path: path,
            number: LogFormat.segmentNumber(name) ?? 0,
            identity: nil,
            limit: nil,
            contents: &contents,
            isFirst: true,
            body
        )
    }

    /// The header record of a file; nil if it is unreadable.
    package static func header(_ fileSystem: any FileSystem, path: String, number: UInt32) -> LogHeader? {
        // Ignore errors here; the inspection of that file reports them.
        guard
            case .opened(let opened)? = try? LogReader.openSegment(
                fileSystem,
                path: path,
                number: number,
                identity: nil
            )
        else { return nil }
        opened.file.close()
        return opened.header
    }

    private static func file(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32,
        identity: [UInt8]?,
        limit: UInt64?,
        contents: inout LogContents,
        isFirst: Bool,
        _ body: (LogRecord) -> Void
    ) -> LogFileReport {
        var report = LogFileReport(
            path: path,
            number: number,
            size: 0,
            verdict: .cleanEnd(LogLocation(path: path, offset: 0, position: 0), isClosed: false)
        )
        do throws(FileError) { report.size = try fileSystem.size(path) } catch {
            report.verdict = .inputOutput(error)
            return report
        }
        let opening: LogReader.Opening
        do throws(LogError) {
            opening = try LogReader.openSegment(fileSystem, path: path, number: number, identity: identity)
        } catch {
            report.refusal = error
            return report
        }
        guard case .opened(let opened) = opening else {
            if case .failed(let verdict) = opening { report.verdict = verdict }
            return report
        }
        report.number = opened.number
        report.header = opened.header
        if let verdict = LogReader.verdictOfConnection(contents, opened, isFirst: isFirst) {
            report.verdict = verdict
        }
        let connects = report.verdict.isUsable
        do throws(LogError) {
            let verdict = try LogReader.readRecords(opened, limit: limit, fileSystem, &contents) { record in
                report.recordCount += 1
                body(record)
            }
            if connects { report.verdict = verdict }
        } catch {
            report.refusal = error
        }
        report.length = contents.segments.last?.length ?? 0
        report.provenThrough = max(opened.header.start, contents.provenThrough)
        if case .cleanEnd(_, let isClosed) = report.verdict, isClosed || limit != nil {
            do throws(FileError) {
                report.slackOffset = try firstByteSet(fileSystem, path, from: report.length)
            } catch {
                report.verdict = .inputOutput(error)
            }
        }
        return report
    }

    /// The offset of the first non-zero byte at or after `offset`.
    private static func firstByteSet(
        _ fileSystem: any FileSystem,
        _ path: String,
        from offset: UInt64
    ) throws(FileError) -> UInt64? {
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        var buffer = [UInt8](repeating: 0, count: 256 * 1024)
        var position = offset
        while true {
            let count = try buffer.withUnsafeMutableBufferPointer { (bytes) throws(FileError) in
                try file.read(into: UnsafeMutableRawBufferPointer(bytes), at: position)
            }
            guard count > 0 else { return nil }
            if let index = buffer[..<count].firstIndex(where: { $0 != 0 }) { return position + UInt64(index) }
            position += UInt64(count)
        }
    }
}
