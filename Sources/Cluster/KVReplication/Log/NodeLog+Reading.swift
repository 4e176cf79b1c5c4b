package import KVBase
package import KVEnvironment
package import KVLog
import KVRaft

package enum LogReadError: Error, Equatable, Sendable {
    /// The entry with this index was already removed from the log, or has not been appended yet.
    case unavailable(LogIndex)
    /// The stored bytes are corrupt.
    case damaged(LogLocation)
    /// The disk could not be read.
    case file(FileError)
}

extension NodeLog {
    /// Reads durable entries in `low..<high`: at least one, then as many as fit in `bytesMax`.
    ///
    /// A worker reads them, and `completion` runs on the home scheduler. The caller must compare terms, because an
    /// entry may be overwritten during the read.
    package func read(
        _ group: GroupID,
        from low: LogIndex,
        to high: LogIndex,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<[Entry], LogReadError>) -> Void
    ) {
        home.preconditionIsCurrent("the node's log")
        guard let plan = readPlan(group, from: low, to: high) else {
            return home.execute { completion(.failure(.unavailable(low))) }
        }
        let home = home
        pool.submit {
            var entries: [Entry] = []
            var bytes = 0
            let result: Result<[Entry], LogReadError>
            do throws(LogReadError) {
                try plan.forEachEntry { entry throws(LogReadError) in
                    if !entries.isEmpty && bytes + entry.size > bytesMax { return false }
                    bytes += entry.size
                    entries.append(entry)
                    return true
                }
                result = .success(entries)
            } catch {
                result = .failure(error)
            }
            home.execute { completion(result) }
        }
    }

    /// Synchronously passes each durable entry to `body`, starting at index `low`, until `body` returns false.
    ///
    /// This method is used during recovery.
    package func forEachEntry(
        _ group: GroupID,
        from low: LogIndex,
        _ body: (Entry) throws(LogReadError) -> Bool
    ) throws(LogReadError) {
        guard let index = groups[group], low <= index.lastIndex else { return }
        guard let plan = readPlan(group, from: low, to: index.lastIndex + 1) else { throw .unavailable(low) }
        try plan.forEachEntry(body)
    }

    private func readPlan(_ group: GroupID, from low: LogIndex, to high: LogIndex) -> EntryReadPlan? {
        guard let index = groups[group] else { return nil }
        return EntryReadPlan(fileSystem, directory: directory, group: group, index: index, from: low, to: high)
    }
}

/// The file positions of some entries; built on the home scheduler and read on any thread.
struct EntryReadPlan: Sendable {
    struct Step: Sendable {
        let from: LogIndex
        let through: LogIndex
        let location: LogRecordLocation
    }

    let fileSystem: any FileSystem
    let directory: String
    let group: GroupID
    let steps: [Step]

    /// Plans a read of the existing entries in `low..<high`; nil if the log does not hold `low`.
    init?(
        _ fileSystem: any FileSystem,
        directory: String,
        group: GroupID,
        index: GroupLogIndex,
        from low: LogIndex,
        to high: LogIndex
    ) {
        guard low >= index.firstIndex, low <= index.lastIndex, low < high else { return nil }
        let end = min(high, index.lastIndex + 1)
        var steps: [Step] = []
        var next = low
        while next < end {
            guard let (seekPoint, through) = index.seekPoint(for: next) else { return nil }
            steps.append(Step(from: next, through: min(through, end - 1), location: seekPoint.record))
            next = through + 1
        }
        self.fileSystem = fileSystem
        self.directory = directory
        self.group = group
        self.steps = steps
    }

    func forEachEntry(_ body: (Entry) throws(LogReadError) -> Bool) throws(LogReadError) {
        var reader: LogSegmentReader?
        var openNumber: UInt32 = 0
        for step in steps {
            if step.location.number != openNumber || reader == nil {
                reader = try open(step)
                openNumber = step.location.number
            }
            guard let reader else { throw .unavailable(step.from) }
            guard try read(step, reader, body) else { return }
        }
    }

    private func open(_ step: Step) throws(LogReadError) -> LogSegmentReader {
        let path = directory + "/" + LogFormat.segmentName(step.location.number)
        do throws(FileError) {
            let reader = try LogSegmentReader(
                try fileSystem.open(path, .read),
                number: step.location.number,
                windowBlocks: 2
            )
            reader.start = step.location.position - step.location.offset
            return reader
        } catch {
            // The segment was dropped meanwhile, so a follower that needs it gets a snapshot.
            if error.reason == .notFound { throw .unavailable(step.from) }
            throw .file(error)
        }
    }

    /// Reads one step's entries; returns false if the caller wants no more.
    private func read(
        _ step: Step,
        _ reader: LogSegmentReader,
        _ body: (Entry) throws(LogReadError) -> Bool
    ) throws(LogReadError) -> Bool {
        let path = directory + "/" + LogFormat.segmentName(step.location.number)
        func damage() -> LogReadError {
            .damaged(LogLocation(path: path, offset: reader.recordOffset, position: reader.start + reader.recordOffset))
        }
        do { try reader.seek(to: step.location.offset) } catch { throw .file(error) }
        var next = step.from
        while next <= step.through {
            guard reader.next() else {
                if case .inputOutput(let error) = reader.verdict { throw .file(error) }
                throw damage()
            }
            guard reader.kind == .raftEntries else { continue }
            var run: EntryRun
            do throws(DecodingError) { run = try EntryRun(reader.payload) } catch { throw damage() }
            guard run.group == group, run.first <= next, run.last >= next else { continue }
            while next <= step.through {
                let found: (header: EntryRun.Header, payload: UnsafeRawBufferPointer)?
                do throws(DecodingError) { found = try run.next() } catch { throw damage() }
                guard let (header, payload) = found else { break }
                guard header.index == next else { continue }
                next += 1
                guard try body(header.entry(with: payload)) else { return false }
            }
        }
        return true
    }
}
