import KVAdminModel
import KVBase
import KVRaft
import Testing

@testable import KVBackup

/// `kvctl snapshot log` meets a cluster that was started from copies of the data directories.
struct LogOverlapTests {
    private let script: LogScript

    init() throws { script = try LogScript() }

    private func accepts(_ entry: Entry?, applied: LogIndex) throws -> Bool {
        let fetch = try LogFetch(1, term: 5, applied: applied, into: script.folder, startedMs: script.timeMs)
        let piece = LogPiece(last: applied, applied: applied, bytes: entry.map { SavedBackup.page([$0], 1) } ?? [])
        return (try? fetch.checkOverlap(with: piece)) != nil
    }

    private func entry(_ index: LogIndex, term: Term) -> Entry {
        let checksum = Entry.checksum(group: GroupID(1), kind: .empty, time: 1, payload: [])
        return Entry(index: index, term: term, kind: .empty, time: 1, checksum: checksum, payload: [])
    }

    @Test func `a log that is shorter than the backup, or has another term there, is refused`() throws {
        let group = try #require(try script.folder.manifest().groups.first)
        #expect(try accepts(entry(group.index, term: group.term), applied: group.index))
        #expect(try !accepts(entry(group.index, term: group.term + 1), applied: group.index))
        #expect(try !accepts(nil, applied: group.index - 1))
    }

    @Test func `a log with another entry at the end of the saved log is refused`() throws {
        script.append([], in: 1)
        let last = script.append([], in: 1)
        try script.save()
        #expect(try accepts(last, applied: last.index))
        #expect(try !accepts(entry(last.index, term: last.term), applied: last.index))
    }
}
