package import KVClient

/// Where an import's bytes come from.
package protocol ByteSource: Sendable {
    /// Reads the next chunk of input; returns an empty array at the end.
    ///
    /// This method is always called on the same thread, and may block.
    func read() throws -> [UInt8]
}

/// How an import behaves.
package struct ImportOptions: Sendable {
    /// How to parse the file into records.
    package var specification: RecordSpecification
    /// The maximum number of records that may be sent but not yet acknowledged, across all connections.
    package var inFlightMax: Int
    /// How long a request may wait for its answer before its connection is given up.
    package var requestTimeout: Duration
    /// How long a connection may take to come up.
    package var connectTimeout: Duration
    /// The import gives up after this long without a single acknowledgement.
    package var giveUpAfter: Duration
    /// The credentials; nil if the cluster does not require authentication.
    package var credentials: Credentials?
    /// The TLS settings; nil for plaintext.
    package var tls: ClientTLS?
    /// The path of the checkpoint file, if any.
    ///
    /// It is removed once every record is acknowledged.
    package var stateFile: String?
    /// Whether to resume from the state file, if it exists.
    package var resumes: Bool
    /// A file that lists the line number and key of each acknowledged record; a resumed import appends to it.
    package var acknowledgedFile: String?
    /// A file that lists the unacknowledged records; it is created only if there are any.
    package var unacknowledgedFile: String?
    /// A file that holds the number of acknowledged records, and is rewritten about every 100 ms.
    package var progressFile: String?
    package var diversion: RecordDiversion?

    /// Creates the default options for a record specification.
    package init(_ specification: RecordSpecification) {
        self.specification = specification
        inFlightMax = 1024
        requestTimeout = .seconds(5)
        connectTimeout = .seconds(1)
        giveUpAfter = .seconds(30)
        resumes = false
    }
}

/// The progress of a running import.
package struct ImportProgress: Sendable, Equatable {
    /// The number of acknowledged records, including those of earlier runs.
    package var acknowledged: UInt64
    /// The number of bytes read from the file.
    package var bytesRead: UInt64
    /// The time since the import started.
    package var elapsed: Duration
    /// The total number of times that records were resent.
    package var retried: UInt64
}

/// How an import ended.
package struct ImportSummary: Sendable, Equatable, Codable {
    /// The number of records read, including those of earlier runs.
    package var records: UInt64
    /// The number of acknowledged records, including those of earlier runs.
    package var acknowledged: UInt64
    /// The number of records that earlier runs acknowledged.
    package var acknowledgedEarlier: UInt64
    /// The number of records that were permanently refused.
    package var refused: UInt64
    /// The number of records that were read but not acknowledged, including refused ones.
    package var unacknowledged: UInt64
    /// The total number of times that records were resent.
    package var retried: UInt64
    /// The duration of this run.
    package var seconds: Double
    /// The rate of acknowledgements in this run.
    package var recordsPerSecond: Double
    /// The longest time between two acknowledgements.
    package var longestGapMilliseconds: Double
    /// Why the import stopped early; nil if it reached the end.
    package var stopped: String?
    /// The first line that was never sent; nil if the whole input was read.
    package var firstUnsentLine: UInt64?
    /// Up to 20 unacknowledged records; `ImportOptions.unacknowledgedFile` lists them all.
    package var examples: [Unacknowledged]
    /// Warnings about valid but suspicious records, such as expired ones; nil if there are none.
    package var warnings: [String]?

    /// A record that was not acknowledged.
    package struct Unacknowledged: Sendable, Equatable, Codable {
        /// The record's line number in the input.
        package var line: UInt64
        /// The key, with bytes outside printable ASCII escaped as `\xNN`.
        package var key: String
        /// Why the record was not acknowledged: `refused: …`, `sent, outcome unknown` or `not sent`.
        package var reason: String
    }

    /// Whether every record of the file is acknowledged.
    package var isComplete: Bool { stopped == nil && unacknowledged == 0 && firstUnsentLine == nil }
}

/// Why an import could not start or go on.
package enum ImportError: Error, Equatable, Sendable {
    /// The state file is invalid.
    case badState(path: String, what: String)
    /// The state file belongs to a different input or record specification.
    case otherInput(path: String, records: UInt64)
    /// A file cannot be written.
    case cannotWrite(path: String, what: String)
    /// No endpoint accepted a connection; nothing was sent.
    case cannotConnect(String)
    /// A record could not be parsed, and nothing has been imported yet.
    case badRecord(RecordError)
    /// The input cannot be read.
    case cannotRead(String)
}

extension ImportError: CustomStringConvertible {
    /// A human-readable message.
    package var description: String {
        switch self {
        case .badState(let path, let what):
            "\(path) is not a valid import state file (\(what)); remove it to start over"
        case .otherInput(let path, let records):
            "\(path) was saved for a different file or different columns: the first \(records) records differ; remove it to start over"
        case .cannotWrite(let path, let what): "cannot write \(path): \(what)"
        case .cannotConnect(let text): "cannot connect: \(text)"
        case .badRecord(let error): error.description
        case .cannotRead(let text): "cannot read the input: \(text)"
        }
    }
}

/// Stores one key's record in another way than by overwriting the key.
package struct RecordDiversion: Sendable {
    let key: [UInt8]
    /// Takes the value on the thread that reads the file; it may block, and an error stops the import.
    let store: @Sendable ([UInt8]) throws -> Void

    package init(key: [UInt8], store: @escaping @Sendable ([UInt8]) throws -> Void) {
        (self.key, self.store) = (key, store)
    }
}
