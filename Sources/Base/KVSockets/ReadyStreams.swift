import KVListening
import NIOCore

/// The streams that are ready and have not been served yet, in one queue for each kind of cost.
///
/// Each queue gets a slice of every turn, so a short command waits neither for handshakes nor for long transfers.
struct ReadyStreams {
    enum Kind {
        case peer
        /// A client whose last input was short, and that has no output waiting.
        case short
        case long
        case new
    }

    private var peers = CircularBuffer<SocketStream>()
    private var short = CircularBuffer<SocketStream>()
    private var long = CircularBuffer<SocketStream>()
    private var new = CircularBuffer<SocketStream>()

    mutating func append(_ stream: SocketStream, as kind: Kind) {
        switch kind {
        case .peer: peers.append(stream)
        case .short: short.append(stream)
        case .long: long.append(stream)
        case .new: new.append(stream)
        }
    }

    /// Calls `step` for each queue until it is empty or its slice is over; `step` removes at least one stream.
    @inline(__always)
    mutating func serve(_ step: (inout CircularBuffer<SocketStream>, _ mayBatch: Bool) -> Void) {
        func serve(_ queue: inout CircularBuffer<SocketStream>, as work: TurnWork, mayBatch: Bool) {
            guard !queue.isEmpty else { return }
            var slice = TurnBudget.beginSlice(of: work)
            repeat { step(&queue, mayBatch) } while !queue.isEmpty && (work == .peers || slice.hasRoom())
        }
        serve(&peers, as: .peers, mayBatch: true)
        serve(&short, as: .commands, mayBatch: true)
        serve(&long, as: .commands, mayBatch: false)
        serve(&new, as: .newConnections, mayBatch: false)
    }
}
