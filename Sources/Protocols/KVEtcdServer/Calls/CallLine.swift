import KVGRPC
import NIOCore
import NIOHPACK

/// Carries one call's protobuf messages, over gRPC or the JSON gateway; use it only on the connection's event loop.
protocol CallLine: AnyObject {
    var handler: (any CallHandler)? { get set }
    var startedAt: NIODeadline { get }
    /// The size of the messages that have not been written to the socket.
    var unreadBytes: Int { get }

    func nextInput() throws -> CallStream.Input
    func discardInput()
    /// Sends one message in two parts, and returns false if the call has ended.
    @discardableResult func send(head: [UInt8], message: [UInt8]) -> Bool
    /// Sends a piece of an `EtcdLongMessage`; only the first has a `head`.
    func send(head: [UInt8]?, part: [UInt8], bytesLeft: Int)
    /// Sends the call's status, and releases the handler.
    func end(_ error: EtcdError?)
}

/// The metadata that affects a call.
struct CallMetadata {
    var token: String?
    /// Whether a stream should end if its node loses the leader.
    var needsLeader = false

    mutating func take(_ name: String, _ value: String) {
        switch name {
        case "token": token = value
        case "authorization": token = token ?? value
        case "hasleader": needsLeader = value == "true"
        default: break
        }
    }
}

extension CallStream: CallLine {
    func end(_ error: EtcdError?) { finish(error.map { HPACKHeaders(status: $0.code, $0.message) } ?? .good) }

    /// Starts the call that these headers ask for, or refuses it.
    func open(_ headers: HPACKHeaders, for client: EtcdClient) {
        var (path, metadata, isGRPC, isUsual) = ("", CallMetadata(), false, true)
        for (name, value, _) in headers {
            switch name {
            case ":path": path = value
            case ":method": if value != "POST" { isUsual = false }
            case ":scheme", ":authority", "te", "user-agent": break
            case "content-type": isGRPC = value.hasPrefix("application/grpc")
            case "grpc-timeout":
                if let timeout = GRPCTimeout(value) { deadline = startedAt + timeout.amount } else { isUsual = false }
            case "grpc-encoding": isUsual = false
            default: metadata.take(name, value)
            }
        }
        if !isGRPC || !isUsual, let refusal = HPACKHeaders.refusal(of: headers) { return finish(refusal) }
        guard let method = EtcdMethod.byPath[path] else { return end(EtcdMethod.leftOut(path)) }
        mayBeSilent = method.isDuplex
        EtcdCall(method, metadata, self, client).start()
        if isInputOver { handler?.inputArrived() }
    }
}
