struct S3Failure: Error, Sendable, Equatable {
    enum Cause: Sendable, Equatable {
        /// The server answered with an error, which may hide in an answer with status 200.
        case server(status: Int)
        /// The connection failed, or the answer was incomplete.
        case network
        /// The settings do not fit the server, so another attempt cannot help.
        case settings
    }

    var cause: Cause
    var code = ""
    var message = ""
    /// The region that the server expects.
    var region: String?
    /// The server's clock, in seconds since 1970.
    var serverTime: Int?

    init(_ cause: Cause, _ message: String) {
        self.cause = cause
        self.message = message
    }

    /// Reads an `Error` element; any other body is ignored, because it may come from a server that is not S3.
    init(status: Int, error: S3Document?, regionHeader: String? = nil, dateHeader: String? = nil) {
        cause = .server(status: status)
        let error = error?.name == "Error" ? error : nil
        code = error?["Code"] ?? ""
        message = error?["Message"] ?? ""
        region = (regionHeader ?? error?["Region"]).flatMap { try? S3Address.checked(region: $0) }
        serverTime = dateHeader.flatMap(S3Time.seconds(http:)) ?? error?["ServerTime"].flatMap(S3Time.seconds(iso:))
    }

    var status: Int? { if case .server(let status) = cause { status } else { nil } }

    var isOfRegion: Bool {
        [301, 302, 307].contains(status)
            || ["AuthorizationHeaderMalformed", "IllegalLocationConstraintException", "InvalidRegion"].contains(code)
    }

    var isOfClock: Bool { code == "RequestTimeTooSkewed" || code == "RequestExpired" }

    /// Whether the server lacks the operation or one of its headers.
    var isUnsupported: Bool { status == 501 || code == "NotImplemented" }

    /// Errors of this kind are retried if it is `unavailable`.
    var kind: ObjectStoreError.Kind {
        guard let status else { return cause == .network ? .unavailable : .invalid }
        if status == 507 || Self.fullCodes.contains(code) { return .full }
        if Self.transientCodes.contains(code) { return .unavailable }
        if Self.credentialCodes.contains(code) { return .refused }
        if Self.serverKeyCodes.contains(code) { return .refused }
        if isUnsupported || isOfClock { return .invalid }
        switch (status, code) {
        case (_, "NoSuchKey"): return .notFound
        case (_, "InvalidObjectState"): return .unreadable
        case (_, "NoSuchBucket"): return .missingBucket
        case (412, _), (304, _): return .exists
        case (401, _), (403, _), (_, "AccessDenied"): return .refused
        case (408, _), (429, _), (500..., _), (200, _): return .unavailable
        default: return .invalid
        }
    }

    /// AWS has no quotas; these are the codes of MinIO, Ceph and others.
    private static let fullCodes: Set = [
        "QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "InsufficientCapacity",
    ]
    private static let transientCodes: Set = [
        "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout", "OperationAborted", "IncompleteBody",
        "ConditionalRequestConflict", "BadDigest", "XAmzContentSHA256Mismatch",
    ]
    private static let serverKeyCodes: Set = [
        "KMS.DisabledException", "KMS.KMSInvalidStateException", "KMS.NotFoundException",
    ]
    private static let credentialCodes: Set = [
        "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "TokenRefreshRequired",
    ]

    /// The error for the operator; `action` is a phrase such as "write s3://bucket/name".
    func error(_ action: String, host: String) -> ObjectStoreError {
        let answer = [status.map { "HTTP \($0)" } ?? "", code].filter { !$0.isEmpty }.joined(separator: " ")
        let reason = [answer, message.hasSuffix(".") ? String(message.dropLast()) : message].filter { !$0.isEmpty }
        let line = reason.joined(separator: ": ").unicodeScalars.prefix(300).map { $0.value < 0x20 ? " " : String($0) }
        return ObjectStoreError(kind, "cannot \(action) at \(host): \(line.joined())\(remedy.map { "; " + $0 } ?? "")")
    }

    private var remedy: String? {
        if cause == .settings { return nil }
        if isOfClock { return "set this host's clock" }
        if isOfRegion { return "check --s3-endpoint, and give \(region ?? "the bucket's region") as --s3-region" }
        if code == "InvalidObjectState" { return "restore the object from its archive storage class" }
        if code == "NoSuchUpload" { return "the unfinished upload was aborted, so it must start again" }
        return switch kind {
        case .notFound: "check the destination, and whether the object was deleted"
        case .exists: "check whether another writer uses this destination"
        case .missingBucket: "create the bucket, or check its name and --s3-endpoint"
        case .full: "add space to the destination, or shorten the retention"
        case .refused where Self.credentialCodes.contains(code): "check or renew the access key, secret and token"
        case .refused where Self.serverKeyCodes.contains(code): "enable the KMS key that encrypts the object"
        case .refused: "check the credentials, and that they may list, read, write and delete there"
        case .unavailable: "check the storage server and the network"
        default: "check that --s3-endpoint names an S3 server, with the right scheme and port"
        }
    }
}
