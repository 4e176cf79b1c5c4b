import KVRequests
import Testing

@testable import KVRedisCommands

/// Checks how each service error maps to a Redis error.
@Suite struct ErrorTableTests {
    static let rows: [ServiceError.Code: String] = [
        .badRequest: "ERR why",
        .tooLarge: "ERR why",
        .notAnInteger: "ERR value is not an integer or out of range",
        .notANumber: "ERR value is not a valid float",
        .outOfRange: "ERR increment or decrement would overflow",
        .wrongType: "WRONGTYPE why",
        .noLeader: "CLUSTERDOWN why",
        .notLeader: "TRYAGAIN why",
        .moving: "TRYAGAIN why",
        .timeout: "TRYAGAIN why",
        .unavailable: "LOADING why",
        .overloaded: "OVERLOADED why",
        .diskFull: "DISKFULL why",
        .unknownOutcome: "UNKNOWN why",
        .corruption: "ERR stored data is damaged: why",
        .compacted: "COMPACTED why",
        .badPosition: "BADPOSITION why",
        .changesOff: "CHANGESOFF why",
        .notFound: "ERR why",
        .conflict: "ERR why",
        .cursorExpired: "ERR cursor expired, start again at 0",
        .internalError: "ERR internal: why",
        .unauthenticated: "NOAUTH why",
        .permissionDenied: "NOPERM why",
        .accessConflict: "ERR user_conflict: why",
        .accessNotFound: "ERR user_not_found: why",
    ]

    @Test(arguments: ServiceError.Code.all)
    func `an error of the service has its line`(code: ServiceError.Code) throws {
        #expect(ServiceError(code, "why").respLine == (try #require(Self.rows[code], "no row for \(code.rawValue)")))
    }

    @Test func `an error that this version does not know keeps its name`() {
        #expect(ServiceError(ServiceError.Code(rawValue: "new"), "why").respLine == "ERR new: why")
    }
}
