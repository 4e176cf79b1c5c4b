import KVEtcd
import NIOCore

/// The unary calls of the services KV and Lease, each of which is one command.
enum KeyspaceCalls {
    static func range(_ call: EtcdCall, _ request: ByteBuffer) throws { try run(call, request, RequestDecoding.range) }

    static func put(_ call: EtcdCall, _ request: ByteBuffer) throws { try run(call, request, RequestDecoding.put) }

    static func delete(_ call: EtcdCall, _ request: ByteBuffer) throws {
        try run(call, request, RequestDecoding.deletion)
    }

    static func transaction(_ call: EtcdCall, _ request: ByteBuffer) throws {
        try run(call, request) { bytes in
            let (step, parts) = try RequestDecoding.transaction(
                bytes,
                operationsMax: call.server.settings.operationsMax
            )
            try call.charge(parts * 2 * MemoryLayout<EtcdStep>.stride)
            return step
        }
    }

    static func compact(_ call: EtcdCall, _ request: ByteBuffer) throws {
        let (revision, physical) = try numbers(request)
        try call.run(.compact(revision: revision, isPhysical: physical != 0), then: call.send)
    }

    static func grant(_ call: EtcdCall, _ request: ByteBuffer) throws {
        let (seconds, lease) = try numbers(request)
        try call.run(.grant(lease: lease, seconds: seconds), then: call.send)
    }

    static func revoke(_ call: EtcdCall, _ request: ByteBuffer) throws {
        try call.run(.revoke(lease: numbers(request).0), then: call.send)
    }

    static func timeToLive(_ call: EtcdCall, _ request: ByteBuffer) throws {
        let (lease, keys) = try numbers(request)
        try call.run(.timeToLive(lease: lease, withKeys: keys != 0)) { reply in
            try call.caller.require { try $0.allows(.read, leaseKeysIn: reply) }
            call.send(reply)
        }
    }

    static func leases(_ call: EtcdCall, _ request: ByteBuffer) throws { try call.run(.leases, then: call.send) }

    private static func numbers(_ request: ByteBuffer) throws -> (Int64, Int64) {
        try request.withUnsafeReadableBytes(RequestDecoding.numbers)
    }

    private static func run(
        _ call: EtcdCall,
        _ request: ByteBuffer,
        _ decode: (UnsafeRawBufferPointer) throws -> EtcdStep
    ) throws {
        let command = EtcdCommand.step(try request.withUnsafeReadableBytes(decode))
        if request.readableBytes > call.server.settings.requestBytesMax, command.isWrite {
            throw EtcdRefusal.requestTooLarge
        }
        try call.run(command, then: call.send)
    }
}
