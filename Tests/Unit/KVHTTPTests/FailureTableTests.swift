import HTTPTypes
import KVBase
import KVRequests
import Testing

@testable import KVHTTP

/// Checks how each service error maps to an HTTP status.
@Suite struct FailureTableTests {
    struct Row: Sendable {
        let status: Int
        var waits = false
        var isRetryable = false
    }

    static let rows: [ServiceError.Code: Row] = [
        .badRequest: Row(status: 400),
        .tooLarge: Row(status: 413),
        .notAnInteger: Row(status: 409),
        .notANumber: Row(status: 409),
        .outOfRange: Row(status: 409),
        .wrongType: Row(status: 409),
        .noLeader: Row(status: 503, waits: true, isRetryable: true),
        .notLeader: Row(status: 503, waits: true, isRetryable: true),
        .moving: Row(status: 503, waits: true, isRetryable: true),
        .unavailable: Row(status: 503, waits: true, isRetryable: true),
        .overloaded: Row(status: 429, waits: true, isRetryable: true),
        .diskFull: Row(status: 507, isRetryable: true),
        .unknownOutcome: Row(status: 504),
        .timeout: Row(status: 504, isRetryable: true),
        .corruption: Row(status: 500),
        .cursorExpired: Row(status: 400),
        .compacted: Row(status: 410),
        .badPosition: Row(status: 400),
        .changesOff: Row(status: 409),
        .notFound: Row(status: 404),
        .conflict: Row(status: 409),
        .internalError: Row(status: 500),
        .unauthenticated: Row(status: 401),
        .permissionDenied: Row(status: 403),
        .accessConflict: Row(status: 409),
        .accessNotFound: Row(status: 404),
    ]

    @Test(arguments: ServiceError.Code.all)
    func `an error of the service has its status`(code: ServiceError.Code) throws {
        let row = try #require(Self.rows[code], "no row for \(code.rawValue)")
        let failure = HTTPFailure(ServiceError(code, "why", leader: NodeID(3)))
        let message = code == .wrongType ? "why; GET /v1/collections/{key} shows the key's type and elements" : "why"
        #expect(failure.status.code == row.status)
        #expect(failure.isRetryable == row.isRetryable)
        #expect(failure.headers.contains { $0.0 == .retryAfter && $0.1 == "1" } == row.waits)
        #expect(
            failure.json(requestID: "r")
                == #"{"code":"\#(code.rawValue)","message":"\#(message)","retryable":\#(row.isRetryable),"#
                + #""leader":{"id":"3"},"requestId":"r"}"#
        )
    }

    @Test func `an error that this version does not know is one of the server`() {
        #expect(HTTPFailure(ServiceError(ServiceError.Code(rawValue: "new"), "why")).status.code == 500)
    }
}
