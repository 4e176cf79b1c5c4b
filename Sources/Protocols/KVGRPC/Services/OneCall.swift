import GRPCCore
import KVAccess
import KVRequests
import KVTelemetry
package import NIOCore

/// The caller, request id and deadline of one call.
struct OneCall: Sendable {
    let method: GRPCMethod
    let session: ClientSession
    /// The client's `x-request-id` if it is valid, or else a generated id.
    let requestID: String
    /// Slightly earlier than the client's own deadline; a call that is cancelled after this time counts as timed out.
    let deadline: NIODeadline?
    let metadata: Metadata

    /// The error for a call that was cut short by its deadline, a disconnect or a shutdown.
    var endedEarly: GRPCFailure {
        if let deadline, NIODeadline.now() >= deadline { return .deadline(isWrite: method.isWrite) }
        return .endedEarly
    }

    var safety: RetrySafety {
        get throws(GRPCFailure) {
            do throws(ServiceError) {
                return try RetrySafety(
                    session: metadata.first("kv-session"),
                    sequence: metadata.first("kv-sequence"),
                    token: metadata.first("idempotency-key")
                )
            } catch {
                throw GRPCFailure(error)
            }
        }
    }

    /// Whether a follower should redirect the client to the shard's leader instead of forwarding the request.
    var redirects: Bool {
        get throws(GRPCFailure) {
            switch metadata.first("kv-redirect") {
            case nil, "false": return false
            case "true": return true
            case let other?: throw .badRequest("kv-redirect is '\(other)'; expected true or false")
            }
        }
    }
}

extension Metadata {
    /// The first string value for a key.
    func first(_ key: String) -> String? {
        // Avoids creating an iterator if there is no metadata.
        guard !isEmpty else { return nil }
        var iterator = self[stringValues: key].makeIterator()
        return iterator.next()
    }

    /// The call's `x-request-id`, if it is valid.
    var givenRequestID: String? {
        guard let given = first("x-request-id"), RequestID.isOne(given) else { return nil }
        return given
    }

    /// The call's `grpc-timeout`, which `CallOpener` has already validated.
    var grpcTimeout: GRPCTimeout? { first("grpc-timeout").flatMap(GRPCTimeout.init) }
}

/// A valid `grpc-timeout`: one to eight digits and a unit.
///
/// grpc-swift accepts any number and crashes on a negative one, so only validated timeouts may reach it.
package struct GRPCTimeout {
    package let amount: TimeAmount

    /// The server's deadline, which is 10 % early because the client's timer started first.
    func end(from start: NIODeadline) -> NIODeadline { start + amount - .nanoseconds(amount.nanoseconds / 10) }

    package init?(_ text: String) {
        let digits = text.utf8.dropLast()
        guard let unit = text.utf8.last, (1...8).contains(digits.count),
            digits.allSatisfy({ (0x30...0x39).contains($0) }),
            let count = Int64(text.dropLast())
        else { return nil }
        switch unit {
        // Hours and minutes are capped at a day, so that the conversion to nanoseconds cannot overflow.
        case UInt8(ascii: "H"): amount = .hours(min(count, 24))
        case UInt8(ascii: "M"): amount = .minutes(min(count, 24 * 60))
        case UInt8(ascii: "S"): amount = .seconds(count)
        case UInt8(ascii: "m"): amount = .milliseconds(count)
        case UInt8(ascii: "u"): amount = .microseconds(count)
        case UInt8(ascii: "n"): amount = .nanoseconds(count)
        default: return nil
        }
    }
}
