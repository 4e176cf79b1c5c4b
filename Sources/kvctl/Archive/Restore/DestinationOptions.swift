import ArgumentParser
import KVObjectStore

/// The flags that say how to reach and decrypt the destination of scheduled backups.
struct DestinationOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Use this S3 server instead of AWS.", valueName: "url"))
    var s3Endpoint: String?
    @Option(help: ArgumentHelp("Sign S3 requests for this region.", valueName: "name"))
    var s3Region: String?
    @Option(help: ArgumentHelp("Name the bucket in the path, or in a virtual host name.", valueName: "path|virtual"))
    var s3Addressing: String?
    @Option(help: ArgumentHelp("Verify the S3 server with this CA instead of the system's roots.", valueName: "file"))
    var s3Ca: String?
    @Option(help: ArgumentHelp("Read the S3 access key from this file instead of the environment.", valueName: "file"))
    var s3Credentials: String?
    @Option(help: ArgumentHelp("Use this profile of the credentials file.", valueName: "name"))
    var s3Profile: String?
    @Option(help: ArgumentHelp("Encrypt or decrypt the backups with the key in this file.", valueName: "file"))
    var keyFile: String?

    var isEmpty: Bool {
        [s3Endpoint, s3Region, s3Addressing, s3Ca, s3Credentials, s3Profile, keyFile].allSatisfy { $0 == nil }
    }

    func destination(_ location: String) throws -> Destination {
        let addressing = s3Addressing.flatMap { Destination.Addressing(rawValue: $0.lowercased()) }
        if let s3Addressing, addressing == nil {
            throw ValidationError("invalid --s3-addressing '\(s3Addressing)'; expected path or virtual")
        }
        do {
            return try Destination(
                location,
                endpoint: s3Endpoint,
                region: s3Region,
                addressing: addressing,
                caFile: s3Ca,
                credentialsFile: s3Credentials,
                profile: s3Profile,
                keyFile: keyFile
            )
        } catch {
            throw ValidationError(error.description)
        }
    }
}

extension CtlFailure {
    init(store error: ObjectStoreError) {
        let (exit, code): (CtlExit, String) =
            switch error.kind {
            case .damaged: (.corruption, "corruption")
            case .refused, .unreadable: (.notAuthorised, "not_authorised")
            case .wrongKey, .missingKey: (.notAuthorised, "wrong_key")
            case .notFound, .missingBucket: (.notFound, "not_found")
            case .unavailable: (.cannotConnect, "cannot_connect")
            case .localFile, .full: (.error, "file")
            case .invalid, .exists, .cancelled: (.error, "bad_request")
            }
        self.init(exit, code, error.description)
    }
}
