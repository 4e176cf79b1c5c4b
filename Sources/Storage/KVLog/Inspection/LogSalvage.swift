package import KVEnvironment

/// Bytes of a log that no record could be read from.
package struct LogGap: Equatable, Sendable {
    package var path: String
    /// Where the unreadable bytes start.
    package var offset: UInt64
    /// The number of bytes up to the next valid record or the end of the file.
    package var length: UInt64
}

extension LogInspection {
    /// Passes every intact record of a file to `body`, including records that follow a damaged range.
    ///
    /// Such records may be spurious, because a value's bytes can look like a record. Sequence numbers count only the
    /// records that were read. Reading stops at `limit`, if given.
    /// - Returns: the unreadable ranges.
    /// - Throws: if the file cannot be read, or `body` throws.
    package static func salvage<Failure: Error>(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32,
        limit: UInt64? = nil,
        _ body: (LogRecord) throws(Failure) -> Void
    ) throws -> [LogGap] {
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        let reader = try LogSegmentReader(file, number: number)
        // Without a header, the file's position in the log is unknown. Use a huge start position instead, which
        // disables the check of each chunk's durable position.
        let header = self.header(fileSystem, path: path, number: number)
        reader.start = header?.start ?? 1 << 62
        let end = min(limit ?? .max, try file.size())
        var gaps: [LogGap] = []
        var sequence: UInt64 = 0
        while true {
            while reader.next() {
                guard reader.recordOffset < end else { return gaps }
                if reader.kind == .header { continue }
                sequence += 1
                try body(reader.record(sequence: sequence, start: header?.start ?? 0))
            }
            switch reader.verdict {
            case .inputOutput(let error): throw error
            case .cleanEnd, nil: return gaps
            case .tornTail, .corruption: break
            }
            let from = reader.endOffset
            guard from < end else { return gaps }
            let next = try reader.resume(from: from + 1)
            let through = min(next ?? end, end)
            if through > from { gaps.append(LogGap(path: path, offset: from, length: through - from)) }
            guard let next, next < end else { return gaps }
        }
    }
}
