import Dispatch
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Answers KEYS and SCAN for one run of a script.
struct ScriptListing {
    /// The maximum number of already used cursors that stay valid during one run of a script.
    ///
    /// The limit keeps a long SCAN loop from evicting other clients' cursors.
    private static let usedCursorsMax = 2
    /// Limits on how often a script may ask other nodes to resolve a SCAN cursor, and how long it waits for them.
    ///
    /// The limits are low, because the group's writes are blocked during each lookup.
    private static let questionsMax = 4
    private static let answerMillisecondsMax = 250

    /// For each SCAN cursor that this run has received but not yet used, the cursor with which that scan started.
    ///
    /// The starting cursor must stay valid, because the script may fail or be retried.
    private var origins: [UInt64: UInt64] = [:]
    private var used: [UInt64] = []
    private var questionCount = 0
    private var hasRestarted = false

    /// The cursors that this run has created and that are still valid.
    var cursors: [UInt64] { used + origins.keys }

    mutating func answer(
        _ arguments: Arguments,
        from keys: inout some ScriptKeys,
        in database: Database,
        _ service: any KeyValueService,
        bytesMax: Int,
        to output: inout ByteBuffer
    ) throws {
        guard arguments.matches(0, "SCAN") else {
            let pattern = try GlobPattern(argument: Array(arguments[1]))
            let slots = try keys.listedSlots(forScan: false)
            let all = try keys.page(in: database, slots: slots, matching: pattern, bytesMax: bytesMax)
            guard all.rest == nil else {
                throw RESPError.line(
                    "ERR the keys take over \(bytesMax) bytes; use SCAN, or raise limits.script_memory"
                )
            }
            return all.write(to: &output)
        }
        guard let cursor = scanCursor(arguments[1]) else { throw RESPError.own("ERR invalid cursor") }
        guard let positions = service.ownScanPositions else {
            throw RESPError.own("ERR this server keeps no cursors for scripts; use KEYS")
        }
        let options = try ScanOptions(arguments)
        let scope = try keys.listedSlots(forScan: true)
        // Looking up another node's cursor blocks the thread, so it must not happen on an event loop. Reading an empty
        // page first forces the script to move to the leader.
        //
        // If the cursor is unknown, restart the scan; SCAN is allowed to repeat keys. An error would permanently break
        // a script that saves its cursor between calls.
        if positions.isForeign(cursor) {
            _ = try keys.page(in: database, slots: scope, matching: nil, count: 0, bytesMax: bytesMax)
        }
        let found = positions.isForeign(cursor) ? ask(service, for: cursor) : positions.find(cursor)
        if found == nil, cursor != 0 { hasRestarted = true }
        let start = found.map(ScanPosition.init) ?? ScanPosition([], scope)
        // A scan keeps its slots, so that it misses no key if leadership moves between two calls of the script.
        let slots = scope == nil ? nil : start.slots
        let page = try keys.page(
            in: database,
            slots: slots,
            matching: options.pattern,
            options.types,
            from: start.key,
            count: options.count,
            bytesMax: bytesMax
        )
        output.writeArrayHead(2)
        output.writeBulk(String(advance(cursor, to: page.rest.map { ScanPosition($0, slots).bytes }, positions)))
        page.write(to: &output)
    }

    /// Asks another node for a cursor's position.
    ///
    /// This blocks, so call it only on a worker thread.
    private mutating func ask(_ service: any KeyValueService, for cursor: UInt64) -> [UInt8]? {
        guard questionCount < Self.questionsMax else { return nil }
        questionCount += 1
        let answer = Mutex<[UInt8]?>(nil)
        let arrival = DispatchSemaphore(value: 0)
        service.scanPosition(cursor) { result in
            answer.withLock { $0 = try? result.get() }
            arrival.signal()
        }
        _ = arrival.wait(timeout: .now() + .milliseconds(Self.answerMillisecondsMax))
        return answer.withLock { $0 }
    }

    /// Returns a cursor from which the scan resumes at the position `rest`.
    ///
    /// If `rest` is nil, the scan is complete and the cursor is 0.
    private mutating func advance(_ cursor: UInt64, to rest: [UInt8]?, _ positions: ScanPositions) -> UInt64 {
        let origin = origins.removeValue(forKey: cursor) ?? cursor
        if origin != cursor { used.append(cursor) }
        if used.count > Self.usedCursorsMax { positions.forget(used.removeFirst()) }
        guard let rest else { return 0 }
        let next = positions.keep(rest, after: origin, hasRestarted: hasRestarted)
        origins[next] = origin
        return next
    }
}

private struct NamePage {
    /// The matching key names, encoded as RESP.
    var names = ByteBuffer()
    var count = 0
    /// The name at which the next page begins; nil at the end.
    var rest: [UInt8]?

    func write(to output: inout ByteBuffer) {
        output.writeArrayHead(count)
        output.writeImmutableBuffer(names)
    }
}

extension ScriptKeys {
    /// Looks at up to `count` keys, and returns the names that match.
    fileprivate mutating func page(
        in database: Database,
        slots: SlotSet?,
        matching pattern: GlobPattern?,
        _ types: [ValueType] = ValueType.allCases,
        from start: [UInt8] = [],
        count: Int = .max,
        bytesMax: Int
    ) throws -> NamePage {
        var (page, last, seen) = (NamePage(), start, 0)
        let unread = KeyRange(start: database.stored(start), end: nil)
        for range in database.ranges(ofNames: pattern?.prefix ?? []).compactMap(unread.intersection)
        where page.rest == nil {
            try visitKeys(in: range, slots: slots) { key, type in
                guard seen < count, page.names.readableBytes < bytesMax else {
                    page.rest = last + [0]
                    return false
                }
                (last, seen) = (Array(key.dropFirst(database.prefix.count)), seen + 1)
                guard let type, types.contains(type), pattern?.matches(last) != false else { return true }
                last.withUnsafeBytes { page.names.writeBulk($0) }
                page.count += 1
                return true
            }
        }
        return page
    }
}
