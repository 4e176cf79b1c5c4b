import KVEtcd

/// Converts requests to a keyspace's commands; the field numbers are those of Protos/etcd/rpc.proto.
enum RequestDecoding {
    typealias Bytes = UnsafeRawBufferPointer

    /// The maximum number of comparisons and steps in a transaction, including its nested transactions.
    ///
    /// The limit bounds memory, because each of them is far larger once it is decoded.
    static let partsMax = 50_000
    private static let invalidComparison = EtcdError(
        .invalidArgument,
        "kv: a comparison has an unknown result or target"
    )

    static func range(_ bytes: Bytes) throws -> EtcdStep {
        var (fields, range) = (ProtobufReader(bytes), EtcdRange(EtcdKeyRange([])))
        while let field = try fields.next() {
            switch field {
            case 1: range.keys.key = try fields.bytes()
            case 2: range.keys.end = try fields.bytes()
            case 3: range.limit = try fields.number()
            case 4: range.revision = try fields.number()
            case 5: range.order = try fields.choice(or: .invalidSort)
            case 6: range.target = try fields.choice(or: .invalidSort)
            case 7: range.isSerializable = try fields.flag()
            case 8: range.isKeysOnly = try fields.flag()
            case 9: range.isCountOnly = try fields.flag()
            case 10: range.modRevisionMin = try fields.number()
            case 11: range.modRevisionMax = try fields.number()
            case 12: range.createRevisionMin = try fields.number()
            case 13: range.createRevisionMax = try fields.number()
            default: break
            }
        }
        return .range(range)
    }

    static func put(_ bytes: Bytes) throws -> EtcdStep {
        var (fields, put) = (ProtobufReader(bytes), EtcdPut([], []))
        while let field = try fields.next() {
            switch field {
            case 1: put.key = try fields.bytes()
            case 2: put.value = try fields.bytes()
            case 3: put.lease = try fields.number()
            case 4: put.returnsPrevious = try fields.flag()
            case 5: put.keepsValue = try fields.flag()
            case 6: put.keepsLease = try fields.flag()
            default: break
            }
        }
        return .put(put)
    }

    static func deletion(_ bytes: Bytes) throws -> EtcdStep {
        var (fields, keys, returnsPrevious) = (ProtobufReader(bytes), EtcdKeyRange([]), false)
        while let field = try fields.next() {
            switch field {
            case 1: keys.key = try fields.bytes()
            case 2: keys.end = try fields.bytes()
            case 3: returnsPrevious = try fields.flag()
            default: break
            }
        }
        return .delete(keys, returnsPrevious: returnsPrevious)
    }

    /// Reads the first two fields of a request that consists of numbers and flags.
    static func numbers(_ bytes: Bytes) throws -> (first: Int64, second: Int64) {
        var (fields, first, second) = (ProtobufReader(bytes), Int64(0), Int64(0))
        while let field = try fields.next() {
            if field == 1 { first = try fields.number() } else if field == 2 { second = try fields.number() }
        }
        return (first, second)
    }

    // MARK: Transactions

    private struct Findings {
        var parts = 0
        /// The error of the first invalid operation; such operations are decoded as placeholders.
        var fault: EtcdError?

        mutating func placeholder(for error: EtcdError) -> EtcdStep {
            fault = fault ?? error
            return .placeholder
        }
    }

    static func transaction(_ bytes: Bytes, operationsMax: Int) throws -> (step: EtcdStep, parts: Int) {
        var findings = Findings()
        let step = try transaction(bytes, depth: 0, &findings)
        guard let fault = findings.fault else { return (step, findings.parts) }
        // As in etcd, the first error wins. So check whether the transaction is already invalid before its first
        // placeholder.
        var limits = EtcdLimits()
        limits.operationsMax = operationsMax
        do { try step.check(limits) } catch { if error != .keyNotFound { throw error } }
        throw fault
    }

    private static func transaction(_ bytes: Bytes, depth: Int, _ findings: inout Findings) throws -> EtcdStep {
        var (fields, transaction) = (ProtobufReader(bytes), EtcdTransaction(if: [], then: []))
        while let field = try fields.next() {
            findings.parts += 1
            guard depth < EtcdLimits.depthMax, findings.parts <= partsMax else { throw EtcdRefusal.tooManyOperations }
            switch field {
            case 1: transaction.comparisons.append(try comparison(fields.message()))
            case 2: transaction.success.append(try step(fields.message(), depth: depth, &findings))
            case 3: transaction.failure.append(try step(fields.message(), depth: depth, &findings))
            default: break
            }
        }
        return .transaction(transaction)
    }

    private static func step(_ bytes: Bytes, depth: Int, _ findings: inout Findings) throws -> EtcdStep {
        var (fields, step) = (ProtobufReader(bytes), EtcdStep?.none)
        while let field = try fields.next() {
            switch field {
            case 1:
                do { step = try range(fields.message()) } catch let error as EtcdError {
                    step = findings.placeholder(for: error)
                }
            case 2: step = try put(fields.message())
            case 3: step = try deletion(fields.message())
            case 4: step = try transaction(fields.message(), depth: depth + 1, &findings)
            default: break
            }
        }
        // This is etcd's answer to an empty operation.
        return step ?? findings.placeholder(for: EtcdError(EtcdRefusal.keyNotFound))
    }

    private static func comparison(_ bytes: Bytes) throws -> EtcdComparison {
        var (fields, comparison) = (ProtobufReader(bytes), EtcdComparison(EtcdKeyRange([]), .version, .equal, 0))
        var operand: UInt64 = 0
        while let field = try fields.next() {
            switch field {
            case 1: comparison.relation = try fields.choice(or: invalidComparison)
            case 2: comparison.target = try fields.choice(or: invalidComparison)
            case 3: comparison.keys.key = try fields.bytes()
            case 4, 5, 6, 8: (operand, comparison.number, comparison.value) = (field, try fields.number(), [])
            case 7: (operand, comparison.number, comparison.value) = (field, 0, try fields.bytes())
            case 64: comparison.keys.end = try fields.bytes()
            default: break
            }
        }
        // Each target has its own operand field, numbered from 4 in the order of the targets. Like etcd, ignore an
        // operand that belongs to another target.
        if operand != 4 + UInt64(comparison.target.rawValue) { (comparison.number, comparison.value) = (0, []) }
        return comparison
    }

    // MARK: Watches

    /// Returns nil for an unknown kind of request, which etcd ignores.
    static func watchRequest(_ bytes: Bytes) throws -> EtcdWatchRequest? {
        var (fields, request) = (ProtobufReader(bytes), EtcdWatchRequest?.none)
        while let field = try fields.next() {
            switch field {
            case 1: request = .create(try watch(fields.message()))
            case 2: request = .cancel(id: try numbers(fields.message()).first)
            case 3: request = .progress
            default: break
            }
        }
        return request
    }

    private static func watch(_ bytes: Bytes) throws -> EtcdWatch {
        var (fields, watch) = (ProtobufReader(bytes), EtcdWatch(EtcdKeyRange([])))
        while let field = try fields.next() {
            switch field {
            case 1: watch.keys.key = try fields.message().isEmpty ? [0] : fields.bytes()
            case 2: watch.keys.end = try fields.bytes()
            case 3: watch.startRevision = try fields.number()
            case 4: watch.wantsProgress = try fields.flag()
            case 5:
                if try fields.contains(0) { watch.omitsPuts = true }
                if try fields.contains(1) { watch.omitsDeletions = true }
            case 6: watch.wantsPrevious = try fields.flag()
            case 7: watch.id = try fields.number()
            case 8: watch.acceptsFragments = try fields.flag()
            default: break
            }
        }
        return watch
    }
}

extension ProtobufReader {
    fileprivate func choice<Choice: RawRepresentable<UInt8>>(or error: EtcdError) throws -> Choice {
        guard let choice = UInt8(exactly: try number()).flatMap(Choice.init) else { throw error }
        return choice
    }
}
