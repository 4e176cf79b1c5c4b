import HTTPTypes
import KVAccess
import KVRequests

extension RetrySafety {
    /// Reads the retry headers.
    /// - Throws: 400 if one is malformed, or if both a session and an idempotency key are given.
    init(_ headers: HTTPFields) throws(HTTPFailure) {
        do throws(ServiceError) {
            self = try .init(
                session: headers[.kvSession],
                sequence: headers[.kvSequence],
                token: headers[.idempotencyKey]
            )
        } catch {
            throw HTTPFailure(error)
        }
    }
}

extension HTTPField.Name {
    static let kvSession = field("kv-session")
    static let kvSequence = field("kv-sequence")
    static let idempotencyKey = field("idempotency-key")
    /// `Kv-Redirect`: the same as `?redirect=true`.
    static let kvRedirect = field("kv-redirect")
}
