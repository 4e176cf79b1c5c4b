import KVAccess
import NIOCore
import NIOHPACK

/// The method, caller and headers of one call.
struct OneCall: Sendable {
    let method: GRPCMethod
    let session: ClientSession
    let headers: CallHeaders
    let startedAt: NIODeadline

    /// Slightly earlier than the client's own deadline; a call that is cancelled after this time counts as timed out.
    var deadline: NIODeadline? { headers.timeout?.end(from: startedAt) }

    /// The error for a call that was cut short by its deadline, a disconnect or a shutdown.
    var endedEarly: GRPCFailure {
        if let deadline, NIODeadline.now() >= deadline { return .deadline(isWrite: method.isWrite) }
        return .endedEarly
    }

    /// The headers that start the response.
    var responseHeaders: HPACKHeaders {
        guard let requestID = headers.requestID else { return .answered }
        var response = HPACKHeaders.answered
        response.add(name: "x-request-id", value: requestID)
        return response
    }

    /// Schedules the end of a streaming call, which may use the client's whole timeout; nil if there is no timeout.
    func scheduleExpiry(on eventLoop: any EventLoop, _ expire: @escaping () -> Void) -> Scheduled<Void>? {
        headers.timeout.map { eventLoop.assumeIsolated().scheduleTask(deadline: startedAt + $0.amount, expire) }
    }
}
