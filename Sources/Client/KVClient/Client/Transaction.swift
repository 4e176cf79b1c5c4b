import FoundationEssentials

/// Reads and writes on keys of one slot, which run atomically if all conditions hold.
///
///     var transaction = Transaction()
///     transaction.require("{order-7}state", .version(seen.version))
///     transaction.put("{order-7}state", "paid")
///     transaction.increment("{order-7}payments")
///     let results = try await client.commit(transaction)
///
/// Keys that share a `{tag}` are in the same slot. No client sees a partly applied transaction.
public struct Transaction: Sendable, Encodable {
    /// A condition that a key must meet for the transaction to run.
    public enum Condition: Sendable, Equatable {
        /// The key does not exist.
        case absent
        /// The key exists.
        case present
        /// The key still has this version.
        case version(UInt64)
    }

    /// A condition or an operation, in the JSON form of `POST /v1/batch`.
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

    var isRead: Bool { operations.allSatisfy { $0.op == "get" } }

    /// How many results `KVClient.commit` returns: one for each operation.
    public var operationCount: Int { operations.count }

    /// Runs the transaction only if the key meets this condition.
    public mutating func require(_ key: [UInt8], _ condition: Condition) {
        var member = Member(key: Data(key))
        switch condition {
        case .absent: member.ifAbsent = true
        case .present: member.ifPresent = true
        case .version(let version): member.ifVersion = String(version)
        }
        conditions.append(member)
    }

    /// Reads a key, including the effects of earlier operations in this transaction.
    public mutating func get(_ key: [UInt8]) { operations.append(Member(op: "get", key: Data(key))) }

    /// Sets a key, with an optional time to live.
    ///
    /// With `returnsPrevious`, the result includes the old value.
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

    /// Deletes a key.
    ///
    /// The result says whether the key existed, and with `returnsPrevious` includes the old value.
    public mutating func delete(_ key: [UInt8], returnsPrevious: Bool = false) {
        operations.append(Member(op: "delete", key: Data(key), return: returnsPrevious ? "previous" : nil))
    }

    /// Adds `amount` to the decimal number stored at a key.
    ///
    /// A missing key counts as 0. The operation's result contains the new value.
    public mutating func increment(_ key: [UInt8], by amount: Int64 = 1) {
        operations.append(Member(op: "increment", key: Data(key), by: String(amount)))
    }
}

extension Transaction {
    /// Adds a condition on a key given as a string.
    public mutating func require(_ key: String, _ condition: Condition) { require(Array(key.utf8), condition) }
    /// Reads a key given as a string.
    public mutating func get(_ key: String) { get(Array(key.utf8)) }
    /// Sets a key and value given as strings.
    public mutating func put(_ key: String, _ value: String, timeToLive: Duration? = nil) {
        put(Array(key.utf8), Array(value.utf8), timeToLive: timeToLive)
    }
    /// Deletes a key given as a string.
    public mutating func delete(_ key: String) { delete(Array(key.utf8)) }
    /// Increments a key given as a string.
    public mutating func increment(_ key: String, by amount: Int64 = 1) { increment(Array(key.utf8), by: amount) }
}

/// The result of one operation in a `Transaction`.
public struct TransactionResult: Sendable, Equatable, Decodable {
    /// The key's version after the operation; 0 if the key was deleted.
    ///
    /// A key's version increases with each change and never repeats.
    public var version: UInt64
    /// The value that a read found; nil if the key does not exist.
    public var value: [UInt8]?
    /// The old value, if the write asked for it and the key existed.
    public var previous: [UInt8]?
    /// The sum after an increment.
    public var number: Int64?
    /// For a delete, whether the key existed; for other operations, whether it exists afterwards.
    public var isFound: Bool

    private enum CodingKeys: String, CodingKey {
        case version, value, previous, number, found
    }

    /// Decodes a result; a missing field gets its empty value.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        version = UInt64(try container.decodeIfPresent(String.self, forKey: .version) ?? "") ?? 0
        value = try container.decodeIfPresent(Data.self, forKey: .value).map(Array.init)
        previous = try container.decodeIfPresent(Data.self, forKey: .previous).map(Array.init)
        number = try container.decodeIfPresent(Int64.self, forKey: .number)
        // Nodes send `found` only for reads and for missing keys.
        isFound = try container.decodeIfPresent(Bool.self, forKey: .found) ?? true
    }
}

extension KVClient {
    /// Runs a transaction once, and returns a result for each operation, in order.
    ///
    /// Without a response, the client retries with the same idempotency key until the deadline. The request goes over
    /// HTTP, so the client needs HTTP endpoints.
    /// - Throws: `ClientError`; check `isConditionFailed` for a failed condition. Only after `.unknownOutcome` can the
    ///   transaction have taken effect.
    public func commit(_ transaction: Transaction) async throws(ClientError) -> [TransactionResult] {
        struct Answer: Decodable { let results: [TransactionResult] }
        guard let body = try? JSONEncoder().encode(transaction) else {
            throw .invalidArgument("the transaction cannot be written as JSON")
        }
        // A read needs no idempotency key.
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
                // Nodes deduplicate attempts, so a failed condition means that no earlier attempt succeeded.
                guard !error.isConditionFailed else { throw error }
                let isPassing =
                    switch error {
                    case .unknownOutcome, .unavailable, .cannotConnect: true
                    default: false
                    }
                guard isPassing, ContinuousClock.now < deadline else {
                    // This attempt was refused, but an earlier attempt may have taken effect.
                    throw error.isOutcomeUnknown || !mayBeDone ? error : .unknownOutcome("sent, then: \(error)")
                }
                do { try await Task.sleep(for: backOff.next()) } catch {
                    throw mayBeDone ? .unknownOutcome("cancelled during a retry") : .closed
                }
            }
        }
    }

    /// Reads a key's value and version; returns nil if the key does not exist.
    ///
    /// Use the version to make a later write conditional.
    ///
    /// - Throws: `ClientError`, like `commit`.
    public func getVersioned(_ key: [UInt8]) async throws(ClientError) -> (value: [UInt8], version: UInt64)? {
        var read = Transaction()
        read.get(key)
        guard let result = try await commit(read).first, let value = result.value else { return nil }
        return (value, result.version)
    }
}

extension ClientError {
    /// Whether a transaction was rejected because one of its conditions did not hold.
    public var isConditionFailed: Bool {
        if case .httpStatus(409, let message) = self { message.hasPrefix("condition_failed") } else { false }
    }
}
