import KVEtcd
import KVGRPC
import NIOCore
import SwiftProtobuf
import Synchronization

/// Implements grpc.health.v1 for the whole server, which is serving while it reaches the keyspace's leader.
///
/// SENDABLE: used only on the call's event loop.
final class HealthCall: LastingCall, @unchecked Sendable {
    // These have the encoding of the health service's messages: one field with the service's name or its status.
    typealias Request = Google_Protobuf_StringValue
    typealias Response = Google_Protobuf_Int32Value

    private enum Health: Int32 {
        case serving = 1
        case notServing, serviceUnknown
    }

    private let call: EtcdCall
    private var told: Health?

    private init(_ call: EtcdCall) { self.call = call }

    static func check(_ call: EtcdCall, _ request: ByteBuffer) throws {
        guard try Request(request).value.isEmpty else { throw EtcdError(.notFound, "unknown service") }
        HealthCall(call).look()
    }

    static func watch(_ call: EtcdCall, _ request: ByteBuffer) throws {
        let (watch, server) = (HealthCall(call), call.server)
        call.lasting = watch
        guard server.healthWatchCount.add(1, ordering: .relaxed).newValue <= server.settings.transport.watchesMax else {
            throw EtcdError.tooManyRequests
        }
        if try Request(request).value.isEmpty { watch.look() } else { try watch.tell(.serviceUnknown) }
    }

    func callEnded() { call.server.healthWatchCount.subtract(1, ordering: .relaxed) }

    private func look() {
        call.server.keyspace.status(
            completion: call.resuming { [self] result in
                try tell((try? result.get())?.leader == nil ? .notServing : .serving)
                guard !call.hasEnded else { return }
                call.client.loop.scheduleTask(in: TimeAmount(call.server.settings.transport.healthInterval)) { [self] in
                    look()
                }
            }
        )
    }

    private func tell(_ health: Health) throws {
        guard exchange(&told, with: health) != health else { return }
        call.send(head: [], try Response(health.rawValue).serializedBytes())
    }
}
