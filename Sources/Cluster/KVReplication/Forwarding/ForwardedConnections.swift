package import KVRequests

/// Says which client connection sent each request of a forwarded batch.
package struct ForwardedConnections {
    /// The connection of each request, up to the last change; 0 means none.
    private var numbers: [UInt32] = []
    /// For each request up to the last such read, whether it is a read that carries its own number.
    private var namedReads: [Bool] = []
    /// The tracking clients behind each request, up to the last request that has any.
    private var writers: [Writers?] = []

    package init() {}

    package func writers(of tag: UInt64) -> Writers? { tag < writers.count ? writers[Int(tag)] : nil }

    mutating func note(_ named: Writers, of tag: UInt64) {
        while writers.count < tag { writers.append(nil) }
        // Equal neighbours share an object, so that their events are reported together.
        writers.append(writers.last == named ? writers[writers.count - 1] : named)
    }

    /// The connection that sent the request with this tag, by the forwarding node's number for it.
    package subscript(tag: UInt64) -> UInt32? {
        let number = tag < numbers.count ? numbers[Int(tag)] : numbers.last
        return number == 0 ? nil : number
    }

    /// Whether the read with this tag carries its own number; an inherited number belongs to another request.
    package func isNamed(by tag: UInt64) -> Bool { tag < namedReads.count && namedReads[Int(tag)] }

    mutating func noteNamedRead(_ tag: UInt64) {
        while namedReads.count < tag { namedReads.append(false) }
        namedReads.append(true)
    }

    /// Notes that the requests from `tag` on come from another connection.
    mutating func note(_ number: UInt32, from tag: UInt64) {
        if numbers.isEmpty { numbers.reserveCapacity(64) }
        while numbers.count < tag { numbers.append(numbers.last ?? 0) }
        numbers.append(number)
    }
}
