import KVRequests

/// The origins of an entry's requests, stored as a table of sinks and plain numbers.
///
/// Consecutive requests of one sink share a reference, so only the first of them retains the sink.
struct OriginList: RandomAccessCollection {
    private struct Numbers {
        let sinkIndex: Int
        let tag: UInt64
        let deadline: UInt64
        let arrival: UInt64
    }

    private var sinks: [any ReplySink] = []
    /// Identifies `sinks.last`, which could not be compared without being retained.
    private var lastSink: ObjectIdentifier?
    private var requests: [Numbers] = []

    var startIndex: Int { 0 }
    var endIndex: Int { requests.count }

    subscript(position: Int) -> Origin {
        let numbers = requests[position]
        let sink = sinks[numbers.sinkIndex]
        return Origin(sink: sink, tag: numbers.tag, deadline: numbers.deadline, arrival: numbers.arrival)
    }

    var mayStopWrites: Bool { sinks.contains { $0.mayStopWrites } }

    @inline(__always)
    mutating func append(_ origin: Origin) {
        let identity = ObjectIdentifier(origin.sink)
        if lastSink != identity {
            sinks.append(origin.sink)
            lastSink = identity
        }
        let sinkIndex = sinks.count - 1
        requests.append(
            Numbers(sinkIndex: sinkIndex, tag: origin.tag, deadline: origin.deadline, arrival: origin.arrival)
        )
    }

    mutating func reserveCapacity(_ count: Int) {
        sinks.reserveCapacity(count)
        requests.reserveCapacity(count)
    }
}

extension OriginList: ExpressibleByArrayLiteral {
    init(arrayLiteral origins: Origin...) {
        self.init()
        for origin in origins { append(origin) }
    }
}
