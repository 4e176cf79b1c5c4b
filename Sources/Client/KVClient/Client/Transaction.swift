import FoundationEssentials

/// Reads and writes of keys in one slot that take effect together, or not at all, where all conditions hold.
///
///     var transaction = Transaction()
///     transaction.require("{order-7}state", .version(seen.version))
///     transaction.put("{order-7}state", "paid")
///     transaction.increment("{order-7}payments")
///     let results = try await client.commit(transaction)
///
/// Keys are in one slot where they are the same, or share a `{tag}`. Nobody sees a part of it.
public struct Transaction: Sendable, Encodable {
    /// What must hold for a key when the transaction is done.
    public enum Condition: Sendable, Equatable {
        /// It has no value.
        case absent
        /// It has a value.
        case present
        /// It was not changed since it had this version.
        case version(UInt64)
    }

    /// A condition or an operation as `POST /v1/batch` takes it.
    private struct Member: Sendable, Encodable {
        var op: String?
        var key: Data
        var value: Data?
        var ttl: String?
        var `return`: String?
        var by: String?
        var ifVersion: String?
        var ifAbsent: Bool?
        var ifPresent: Bool?
    }

    private var conditions: [Member] = []
    private var operations: [Member] = []

    /// A transaction that does nothing yet.
    public init() {}

    /// Whether anything is written.
    var isRead: Bool { operations.allSatisfy { $0.op == "get" } }

    /// How many results `KVClient.commit` returns: one for each operation.
    public var operationCount: Int { operations.count }

    /// Lets all of it happen only where this holds.
    public mutating func require(_ key: [UInt8], _ condition: Condition) {
        var member = Member(key: Data(key))
        switch condition {
        case .absent: member.ifAbsent = true
        case .present: member.ifPresent = true
        case .version(let version): member.ifVersion = String(version)
        }
        conditions.append(member)
    }

    /// Reads a key, as it is when the operations before this one are done.
    public mutating func get(_ key: [UInt8]) { operations.append(Member(op: "get", key: Data(key))) }

    /// Sets a key; it expires after `timeToLive` where given.
    ///
    /// The result has the value before where `returnsPrevious`.
    public mutating func put(
        _ key: [UInt8],
        _ value: [UInt8],
        timeToLive: Duration? = nil,
        returnsPrevious: Bool = false
    ) {
        let ttl = timeToLive.map { "\($0.milliseconds)ms" }
        let previous = returnsPrevious ? "previous" : nil
        operations.append(Member(op: "put", key: Data(key), value: Data(value), ttl: ttl, return: previous))
    }

    /// Deletes a key; the result tells whether it was there, and its value where `returnsPrevious`.
    public mutating func delete(_ key: [UInt8], returnsPrevious: Bool = false) {
        operations.append(Member(op: "delete", key: Data(key), return: returnsPrevious ? "previous" : nil))
    }

    /// Adds to the decimal number that a key holds, 0 where it has no value; the result has the sum.
    public mutating func increment(_ key: [UInt8], by amount: Int64 = 1) {
        operations.append(Member(op: "increment", key: Data(key), by: String(amount)))
    }
}

extension Transaction {
    /// As the other `require`, for a key of text.
    public mutating func require(_ key: String, _ condition: Condition) { require(Array(key.utf8), condition) }
    /// As the other `get`, for a key of text.
    public mutating func get(_ key: String) { get(Array(key.utf8)) }
    /// As the other `put`, for text.
    public mutating func put(_ key: String, _ value: String, timeToLive: Duration? = nil) {
        put(Array(key.utf8), Array(value.utf8), timeToLive: timeToLive)
    }
    /// As the other `delete`, for a key of text.
    public mutating func delete(_ key: String) { delete(Array(key.utf8)) }
    /// As the other `increment`, for a key of text.
    public mutating func increment(_ key: String, by amount: Int64 = 1) { increment(Array(key.utf8), by: amount) }
}

/// What one operation of a `Transaction` came to.
public struct TransactionResult: Sendable, Equatable, Decodable {
    /// The key's version after it; 0 where it was deleted.
    ///
    /// It grows with each change and never repeats for a key.
    public var version: UInt64
    /// Of a read: the value; nil where there is none.
    public var value: [UInt8]?
    /// Of a write that returns it: the value before; nil where there was none.
    public var previous: [UInt8]?
    /// Of an increment: the sum.
    public var number: Int64?
    /// Whether the key had a value: before a deletion, else after the operation.
    public var isFound: Bool

    private enum CodingKeys: String, CodingKey {
        case version, value, previous, number, found
    }

    /// Reads what is there; a missing member is empty.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        version = UInt64(try container.decodeIfPresent(String.self, forKey: .version) ?? "") ?? 0
        value = try container.decodeIfPresent(Data.self, forKey: .value).map(Array.init)
        previous = try container.decodeIfPresent(Data.self, forKey: .previous).map(Array.init)
        number = try container.decodeIfPresent(Int64.self, forKey: .number)
        // Said only where there was none, and of reads.
        isFound = try container.decodeIfPresent(Bool.self, forKey: .found) ?? true
    }
}

extension KVClient {
    /// Does a transaction once; returns a result for each operation, in order.
    ///
    /// Where an answer is missing it is sent again under the same name, to the next node where needed, until the request's deadline: nodes do
    /// it once. It goes over HTTP, so the client needs HTTP endpoints.
    /// - Throws: `ClientError`; one whose `isConditionFailed` is true where a condition did not hold, `.unknownOutcome` where no node
    ///   answered until the deadline. In every other case nothing was done.
    public func commit(_ transaction: Transaction) async throws(ClientError) -> [TransactionResult] {
        struct Answer: Decodable { let results: [TransactionResult] }
        guard let body = try? JSONEncoder().encode(transaction) else {
            throw .invalidArgument("the transaction cannot be written as JSON")
        }
        // A read may be done twice.
        let name = transaction.isRead ? nil : UUID().uuidString
        let deadline = ContinuousClock.now + configuration.requestTimeout
        var backOff = BackOff(from: configuration.backOffMin, to: configuration.backOffMax)
        var mayBeDone = false
        while true {
            do throws(ClientError) {
                let answer = try await batch(Array(body), idempotencyKey: name, isRead: transaction.isRead)
                guard let decoded = try? JSONDecoder().decode(Answer.self, from: Data(answer)),
                    decoded.results.count == transaction.operationCount
                else { throw .protocolViolation("the response does not have a result for each operation") }
                return decoded.results
            } catch {
                mayBeDone = mayBeDone || error.isOutcomeUnknown
                // Nodes do it once: a condition that fails now failed for all attempts.
                guard !error.isConditionFailed else { throw error }
                let isPassing =
                    switch error {
                    case .unknownOutcome, .unavailable, .cannotConnect: true
                    default: false
                    }
                guard isPassing, ContinuousClock.now < deadline else {
                    // Why this attempt was refused does not say what an earlier one did.
                    throw error.isOutcomeUnknown || !mayBeDone ? error : .unknownOutcome("sent, then: \(error)")
                }
                do { try await Task.sleep(for: backOff.next()) } catch {
                    throw mayBeDone ? .unknownOutcome("cancelled during a retry") : .closed
                }
            }
        }
    }

    /// The value of a key with its version, for a condition of a later write; nil where it has none.
    /// - Throws: `ClientError`, as `commit`.
    public func getVersioned(_ key: [UInt8]) async throws(ClientError) -> (value: [UInt8], version: UInt64)? {
        var read = Transaction()
        read.get(key)
        guard let result = try await commit(read).first, let value = result.value else { return nil }
        return (value, result.version)
    }
}

extension ClientError {
    /// Whether a transaction was not done since one of its conditions did not hold.
    public var isConditionFailed: Bool {
        if case .httpStatus(409, let message) = self { message.hasPrefix("condition_failed") } else { false }
    }
}
