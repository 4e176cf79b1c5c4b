import KVAccess
import KVBase
import KVRequests
import NIOCore

// The parts of `PipelineCall` that need no stream.

extension GRPCServerContext {
    /// A pipeline is ended if its unread answers exceed this many bytes.
    private static let answerBytesMax = 64 << 20

    func makePipelineSink(for session: ClientSession) -> PipelineSink {
        PipelineSink(
            countMax: settings.pipelineMax,
            bytesMax: Self.answerBytesMax,
            of: unread,
            input: unfinished,
            metrics,
            slowCalls(of: session),
            wholeValues: wholeValues
        )
    }

    /// Adds the leader's address to each error that names a leader.
    func addressed(_ answers: [Kv_V1_PipelineResponse.Answer]) async -> [Kv_V1_PipelineResponse.Answer] {
        var answers = answers
        var addresses: [UInt64: String] = [:]
        for index in answers.indices where answers[index].lacksAddress {
            let node = answers[index].error.leader.node
            if addresses[node] == nil { addresses[node] = await address(of: NodeID(node)) ?? "" }
            answers[index].error.leader.address = addresses[node] ?? ""
        }
        return answers
    }
}

/// Submits the requests of one pipeline in the order of their arrival.
struct PipelineInput {
    private let reader: RequestReader
    private let session: ClientSession
    private let sink: PipelineSink
    private var batch = RequestBatch()
    private var nextTag: UInt64 = 0

    /// If `redirects` is true, a follower redirects the client to the leader instead of forwarding requests.
    init(_ reader: RequestReader, _ session: ClientSession, into sink: PipelineSink, redirects: Bool) {
        self.reader = reader
        self.session = session
        self.sink = sink
        batch.redirects = redirects
    }

    /// Submits requests; the caller must have checked that the sink has room for them.
    mutating func submit(_ calls: ArraySlice<Kv_V1_PipelineRequest.Call>) {
        let now = NIODeadline.now()
        if batch.strings == nil { batch.strings = StringPolicy(reader.limits.strings) }
        var noted: [(item: RequestBatch.Item, PipelineSink.InFlight)] = []
        noted.reserveCapacity(calls.count)
        for call in calls {
            do throws(GRPCFailure) {
                let asked = try reader.add(call, of: session.name, to: &batch, tag: nextTag)
                let item = batch.items[batch.items.count - 1]
                let key = KeyStart(of: item, in: batch)
                var request = PipelineSink.InFlight(id: call.id, asked: asked, started: now, key: key)
                if asked.onlyReads { request.readSlot = item.slot }
                noted.append((item, request))
                nextTag &+= 1
            } catch {
                sink.refuse(call.id, error)
            }
        }
        guard !noted.isEmpty else { return }
        sink.submit(noted, of: batch)
        batch.removeAll()
    }
}

extension Kv_V1_PipelineResponse {
    /// The approximate size of one response message.
    private static let messageBytes = 256 << 10

    /// Splits the answers into messages of about `messageBytes`.
    static func messages(of answers: [Answer]) -> [Kv_V1_PipelineResponse] {
        var messages: [Kv_V1_PipelineResponse] = []
        var message = Kv_V1_PipelineResponse()
        var bytes = 0
        for answer in answers {
            bytes += 32 + answer.valueBytes
            message.answers.append(answer)
            guard bytes >= messageBytes else { continue }
            messages.append(message)
            (message, bytes) = (Kv_V1_PipelineResponse(), 0)
        }
        if !message.answers.isEmpty { messages.append(message) }
        return messages
    }
}

extension Kv_V1_PipelineResponse.Answer {
    /// Whether this is an error that names a leader without its address.
    var lacksAddress: Bool {
        guard case .error(let error) = kind else { return false }
        return error.hasLeader && error.leader.address.isEmpty
    }

    /// The approximate size of the answer's values.
    var valueBytes: Int {
        switch kind {
        case .get(let get): get.value.count
        case .put(let put): put.previous.count
        case .delete(let delete): delete.previous.count
        case .readElements(let read): read.elements.byteCount
        case .popElements(let pop): pop.elements.byteCount
        case .batch(let batch):
            batch.results.reduce(0) { sum, result in
                switch result.kind {
                case .get(let get): sum + 32 + get.value.count
                case .put(let put): sum + 32 + put.previous.count
                case .delete(let delete): sum + 32 + delete.previous.count
                case .readElements(let read): sum + 32 + read.elements.byteCount
                case .popElements(let pop): sum + 32 + pop.elements.byteCount
                default: sum + 32
                }
            }
        default: 0
        }
    }
}
