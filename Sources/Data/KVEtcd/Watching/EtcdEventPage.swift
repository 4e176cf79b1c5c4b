import KVBase

/// A change, already encoded for any number of watches.
struct EtcdEvent: Sendable {
    var revision: Int64
    var key: [UInt8]
    var isDeletion: Bool
    /// Whether the previous value is left out, because the revision's events are too large.
    var lacksPrevious = false
    /// etcd's encoded `Event`; its last `previousBytes` bytes hold the previous version.
    var message: [UInt8] = []
    var previousBytes = 0
}

/// The events of consecutive, whole revisions.
package struct EtcdEventPage: Sendable {
    private static let bytesMax = 1 << 20
    /// The limit on the bytes read for one page, including the changes to keys outside the range.
    private static let readBytesMax = 8 << 20

    /// A revision with this many changes is checked against `EtcdLimits.revisionEventsMax`.
    private static let manyChanges: UInt32 = 1_024

    /// The last revision that the page covers; 0 if it covers none.
    package private(set) var through: Int64 = 0
    /// The first revision whose events are still stored.
    let oldest: Int64
    private(set) var events: [EtcdEvent] = []
    /// Set if the page covers one revision that has deleted too many of these keys to have events.
    private(set) var wipedKeys: EtcdKeyRange?

    /// Reads the events from revision `first` onwards.
    ///
    /// It uses only point lookups, so that an event loop can serve recent revisions from memory.
    init(from first: Int64, _ keys: EtcdKeyRange, _ view: EtcdView) throws {
        oldest = view.state.oldestEvents
        guard first >= oldest else { return }
        var (place, bytes, readBytes) = (EtcdPlace(first), 0, 0)
        while place.revision <= view.state.revision, bytes < Self.bytesMax, readBytes < Self.readBytesMax {
            // As in etcd, an event's previous version is the one from before the whole revision, even if the revision
            // changes the key twice. A key that the revision creates has none.
            var firstChanges: [HashedBytes: EtcdChange] = [:]
            while let row = try view.rows.row(view.format.change(place)) {
                place.position += 1
                if place.position == Self.manyChanges, let wiped = try Self.keys(wipedBy: place.revision, view) {
                    events.removeAll { $0.revision == place.revision }
                    if place.revision == first { (through, wipedKeys) = (first, wiped) }
                    return
                }
                readBytes += row.count
                let change = try row.decoded(EtcdChange.init)
                guard keys.contains(change.key) else { continue }
                var event = EtcdEvent(revision: place.revision, key: change.key, isDeletion: change.head == nil)
                let head = change.head ?? EtcdHead(place: place)
                let name = HashedBytes(bytes: change.key[...])
                let firstChange = firstChanges[name] ?? change
                firstChanges[name] = firstChange
                let earlier = head.createRevision == place.revision ? nil : firstChange.previous
                event.lacksPrevious = earlier != nil && bytes > EtcdLimits.workBytesMax
                let previous = event.lacksPrevious ? nil : earlier
                let previousValue = try previous.map(view.value) ?? []
                event.message.reserveCapacity(row.count + change.key.count + previousValue.count + 32)
                event.message.append(field: 1, event.isDeletion)
                event.message.append(field: 2, key: change.key, head, value: row.suffix(head.valueBytes))
                let ownBytes = event.message.count
                if let previous { event.message.append(field: 3, key: change.key, previous, value: previousValue) }
                event.previousBytes = event.message.count - ownBytes
                bytes += event.message.count + EtcdView.keyOverheadBytes
                events.append(event)
            }
            readBytes += 4 * EtcdView.keyOverheadBytes
            (through, place) = (place.revision, EtcdPlace(place.revision + 1))
        }
    }

    /// The keys of a revision that has too many changes; only a deletion can, and its changes are in key order.
    private static func keys(wipedBy revision: Int64, _ view: EtcdView) throws -> EtcdKeyRange? {
        func key(at position: UInt32) throws -> [UInt8]? {
            try view.rows.row(view.format.change(EtcdPlace(revision, position)))?.decoded(EtcdChange.init).key
        }
        var (present, absent) = (UInt32(EtcdLimits.revisionEventsMax), UInt32.max)
        guard var last = try key(at: present), let first = try key(at: 0) else { return nil }
        while present + 1 < absent {
            let middle = present + (absent - present) / 2
            if let found = try key(at: middle) { (present, last) = (middle, found) } else { absent = middle }
        }
        return EtcdKeyRange(first, end: last + [0])
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.reserveCapacity(events.reduce(32) { $0 + $1.key.count + $1.message.count + 24 })
        bytes.append(numbers: through, oldest)
        bytes.append(list: events) { bytes, event in
            bytes.append(flags: event.isDeletion, event.lacksPrevious)
            bytes.append(number: event.revision)
            bytes.append(lengthPrefixed: event.key)
            bytes.append(lengthPrefixed: event.message)
            bytes.append(number: Int64(event.previousBytes))
        }
        if let wipedKeys { bytes.append(wipedKeys) }
    }

    init(_ reader: inout ByteReader) throws {
        (through, oldest) = (try reader.readCount(), try reader.readCount())
        events = try reader.readList {
            let flags = try $0.readFlags(count: 2)
            var event = try EtcdEvent(revision: $0.readCount(), key: $0.readCopy(), isDeletion: flags & 1 != 0)
            event.lacksPrevious = flags & 2 != 0
            (event.message, event.previousBytes) = (try $0.readCopy(), Int(try $0.readCount()))
            return event
        }
        if !reader.isAtEnd { wipedKeys = try reader.readKeys() }
    }
}
