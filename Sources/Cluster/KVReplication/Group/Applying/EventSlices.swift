import KVBase
import KVRequests

/// Divides the events of a large entry, so that the home scheduler can do other work while it reports them.
struct EventSlices {
    /// The size at which a slice ends; reporting that many events takes a few milliseconds.
    static let bytesMax = 64 << 10

    private let events: KeyEvents
    private var offset = 0

    init(_ events: KeyEvents) { self.events = events }

    /// Returns the next events in order; nil after the last ones.
    mutating func next() -> KeyEvents? {
        var slice = KeyEvents()
        events.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[offset...]))
            while slice.bytes.count < Self.bytesMax, let number = try? reader.readByte(),
                let event = KeyEvent(rawValue: number), let key = try? reader.readLengthPrefixed()
            {
                slice.append(event, key)
            }
        }
        offset += slice.bytes.count
        return slice.isEmpty ? nil : slice
    }
}

extension GroupReplica {
    /// A pause that lets the event loop poll its sockets.
    private static let slicePauseNanoseconds: UInt64 = 100_000

    /// Reports an applied entry's events; if they are many, later entries wait until all are reported.
    func report(_ events: KeyEvents, toTrackers: Bool) {
        guard events.bytes.count <= EventSlices.bytesMax else {
            return block { report(EventSlices(events), toTrackers: toTrackers, then: $0) }
        }
        observer?.keysChanged(self, events, toTrackers: toTrackers)
    }

    private func report(
        _ slices: EventSlices,
        toTrackers: Bool,
        then resume: @escaping @Sendable ((any Error)?) -> Void
    ) {
        _ = host.home.schedule(afterNanoseconds: Self.slicePauseNanoseconds) { [weak self] in
            var slices = slices
            guard let self, let slice = slices.next() else { return resume(nil) }
            observer?.keysChanged(self, slice, toTrackers: toTrackers)
            report(slices, toTrackers: toTrackers, then: resume)
        }
    }
}
