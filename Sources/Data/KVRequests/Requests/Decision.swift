import KVBase

/// The effect of one write, computed only from the request, the key's row and the entry's time.
///
/// It is the same on every replica, in every replay, and in a protocol server that predicts it.
///
/// | request     | reads the row | key absent or expired            | key present               |
/// | ----------- | ------------- | -------------------------------- | ------------------------- |
/// | put         | if needed (1) | sets                             | sets                      |
/// | delete      | if needed (2) | absent, unless a condition fails | removes                   |
/// | expire      | always        | absent                           | by rule; 1 changed, 0 not |
/// | increment   | always        | counts as 0, never expires       | adds, keeps the expiry    |
/// | append      | always        | counts as empty, never expires   | appends, keeps the expiry |
/// | set range   | always        | counts as empty, never expires   | writes, keeps the expiry  |
/// | add decimal | always        | counts as 0, never expires       | adds, keeps the expiry    |
/// | sweep       | always        | removes if expired, same version | nothing                   |
/// | evict       | always        | removes if it still qualifies    | nothing                   |
///
/// 1. If it has a condition, keeps the expiry, returns the previous value, or may store pages.
/// 2. If it is not blind, has a condition, or returns the previous value.
///
/// A new expiry that is not after the entry's time removes the key. A blind delete removes whatever is there.
/// A request that computes with the old value, or returns it, fails if the key holds a collection.
package struct Decision {
    package enum Change {
        case none
        case remove
        /// Stores the concatenation of both buffers.
        case set(UnsafeRawBufferPointer, UnsafeRawBufferPointer, expiresAt: UInt64)
        /// Stores an integer as decimal text.
        case setNumber(Int64, expiresAt: UInt64)
        /// Stores a fixed-point number as decimal text.
        case setDecimal(DecimalNumber, expiresAt: UInt64)
        /// Writes the second buffer over the first at an offset, padding any gap with zeros.
        case splice(UnsafeRawBufferPointer, UnsafeRawBufferPointer, at: Int, expiresAt: UInt64)
    }

    package var change: Change
    package var outcome: Reply.Outcome
    package var integer: Int64 = 0
    /// Whether the reply carries the previous value, if there was one.
    package var returnsPrevious = false
    package var failure: Failure?

    /// The reason why a write fails.
    ///
    /// The cases carry no message text, so that creating a `Decision` does not allocate.
    package enum Failure: Equatable, Sendable {
        case isRead
        case keepsExpiry
        case expiryTooFar
        case notAnInteger
        case sumTooLarge(Int64, Int64)
        case valueTooLong(Int)
        case notADecimal
        /// The stored value is a number, but not one that `DecimalNumber` can hold.
        case storedDecimalPastLimits
        case decimalTooLarge
        case isCompound
        case wrongType
    }

    /// Whether the request's effect or answer depends on the row.
    package static func readsRow(_ request: Request) -> Bool {
        switch request.body {
        case .get, .head, .expire, .increment, .append, .sweep, .evict, .setRange, .addDecimal: true
        case .advanceTime, .rename, .check, .clear, .transaction, .inSession, .once, .openSession, .keepSession,
            .endSession, .sweepRecord, .shardOrder, .collection, .readOn, .program, .collect, .across, .claim, .settle,
            .clearDatabases, .rows, .history, .runParts, .allowance, .coordinated, .round, .etcd, .sequence:
            false
        case .put(_, let condition, let expiry):
            condition != .none || expiry == .keep || !request.flags.isDisjoint(with: [.returnPrevious, .paged])
        case .delete(let condition):
            condition != .none || !request.flags.contains(.blind) || request.flags.contains(.returnPrevious)
        }
    }

    /// Whether the request depends on the stored value, and not only on its version and expiry.
    package static func readsValue(_ request: Request) -> Bool {
        switch request.body {
        case .put, .delete: request.flags.contains(.returnPrevious)
        case .sweep, .evict: false
        default: readsRow(request)
        }
    }

    private static func needsString(_ request: Request) -> Bool {
        switch request.body {
        case .increment, .append, .setRange, .addDecimal: true
        default: request.flags.contains(.returnPrevious)
        }
    }

    /// Computes the effect of one write.
    ///
    /// - Parameters:
    ///   - request: The write. A read request is invalid here, and results in a failure that changes nothing.
    ///   - row: The key's current row, even if it has expired; nil if there is no row or the request does not need it.
    ///   - time: The entry's time.
    package init(_ request: Request, row: StoredValue?, time: UInt64) {
        let live: StoredValue? = if let row, !row.isExpired(at: time) { row } else { nil }
        if let live, live.kind.type != .string, Self.needsString(request) {
            self.init(failing: .wrongType)
            return
        }
        switch request.body {
        case .get, .head:
            self.init(failing: .isRead)
        case .advanceTime:
            self.init(change: .none, outcome: .done)
        case .put(let value, let condition, let expiry):
            self.init(putting: value, condition, expiry, live, time)
            returnsPrevious = request.flags.contains(.returnPrevious) && failure == nil
        case .delete(let condition):
            self.init(deleting: condition, live, isBlind: !Self.readsRow(request))
            returnsPrevious = request.flags.contains(.returnPrevious)
        case .expire(let expiry, let rule):
            self.init(expiring: expiry, rule, live, time)
            returnsPrevious = request.flags.contains(.returnPrevious) && failure == nil
        case .increment(let amount):
            self.init(adding: amount, live)
        case .append(let suffix):
            self.init(appending: suffix, live)
        case .setRange(let offset, let bytes):
            self.init(writing: bytes, at: Int(offset), live)
        case .addDecimal(let amount):
            self.init(addingDecimal: amount, live)
        case .rename, .check, .clear, .transaction, .inSession, .once, .openSession, .keepSession, .endSession,
            .sweepRecord, .shardOrder, .collection, .readOn, .program, .collect, .across, .claim, .settle,
            .clearDatabases, .rows, .history, .runParts, .allowance, .coordinated, .round, .etcd, .sequence:
            self.init(failing: .isCompound)
        case .sweep(let version):
            let goes = row.map { $0.version == version && $0.isExpired(at: time) } ?? false
            self.init(change: goes ? .remove : .none, outcome: goes ? .done : .absent)
        case .evict(let version, let needsExpiry):
            let goes =
                live.map { (version == 0 || $0.version == version) && (!needsExpiry || $0.expiresAt != 0) } ?? false
            self.init(change: goes ? .remove : .none, outcome: goes ? .done : .absent)
        }
    }

    private init(change: Change, outcome: Reply.Outcome, integer: Int64 = 0) {
        self.change = change
        self.outcome = outcome
        self.integer = integer
    }

    private init(failing failure: Failure) {
        self.init(change: .none, outcome: .failed)
        self.failure = failure
    }

    private init(
        putting value: UnsafeRawBufferPointer,
        _ condition: Condition,
        _ expiry: Expiry,
        _ live: StoredValue?,
        _ time: UInt64
    ) {
        guard condition.holds(for: live) else {
            self.init(change: .none, outcome: .conditionFailed)
            return
        }
        guard let moment = expiry.moment(at: time, keeping: live?.expiresAt ?? 0) else {
            self.init(failing: .expiryTooFar)
            return
        }
        self.init(
            change: moment.isOver ? .remove : .set(value, .empty, expiresAt: moment.expiresAt),
            outcome: .done
        )
    }

    private init(deleting condition: Condition, _ live: StoredValue?, isBlind: Bool) {
        if isBlind {
            self.init(change: .remove, outcome: .done)
        } else if !condition.holds(for: live) {
            self.init(change: .none, outcome: .conditionFailed)
        } else if live == nil {
            self.init(change: .none, outcome: .absent)
        } else {
            self.init(change: .remove, outcome: .done)
        }
    }

    private init(expiring expiry: Expiry, _ rule: ExpireRule, _ live: StoredValue?, _ time: UInt64) {
        guard expiry != .keep else {
            self.init(failing: .keepsExpiry)
            return
        }
        guard let live else {
            self.init(change: .none, outcome: .absent)
            return
        }
        guard let moment = expiry.moment(at: time, keeping: 0) else {
            self.init(failing: .expiryTooFar)
            return
        }
        let isPermanent = expiry == .none
        // Treat "no expiry" as later than any expiry time.
        let before = live.expiresAt == 0 ? UInt64.max : live.expiresAt
        let after = isPermanent ? UInt64.max : moment.expiresAt
        let applies =
            switch rule {
            case .always: !(isPermanent && live.expiresAt == 0)
            case .ifNone: live.expiresAt == 0 && !isPermanent
            case .ifSome: live.expiresAt != 0
            case .ifLater: after > before
            case .ifEarlier: after < before
            case .ifSomeAndEarlier: live.expiresAt != 0 && after < before
            }
        guard applies else {
            self.init(change: .none, outcome: .number, integer: 0)
            return
        }
        let change: Change = moment.isOver ? .remove : .set(live.bytes, .empty, expiresAt: moment.expiresAt)
        self.init(change: change, outcome: .number, integer: 1)
    }

    private init(adding amount: Int64, _ live: StoredValue?) {
        guard let number = live.map({ $0.kind.isSpread ? nil : decimal($0.bytes) }) ?? .some(0) else {
            self.init(failing: .notAnInteger)
            return
        }
        let (sum, overflows) = number.addingReportingOverflow(amount)
        guard !overflows else {
            self.init(failing: .sumTooLarge(number, amount))
            return
        }
        self.init(change: .setNumber(sum, expiresAt: live?.expiresAt ?? 0), outcome: .number, integer: sum)
    }

    private init(addingDecimal amount: UnsafeRawBufferPointer, _ live: StoredValue?) {
        guard let amount = DecimalNumber(amount) else {
            self.init(failing: .notADecimal)
            return
        }
        guard let live else {
            self.init(change: .setDecimal(amount, expiresAt: 0), outcome: .done)
            return
        }
        guard !live.kind.isSpread, let number = DecimalNumber(live.bytes) else {
            let isNumber = !live.kind.isSpread && DecimalNumber.isPastLimits(live.bytes)
            self.init(failing: isNumber ? .storedDecimalPastLimits : .notADecimal)
            return
        }
        guard let sum = number.adding(amount) else {
            self.init(failing: .decimalTooLarge)
            return
        }
        self.init(change: .setDecimal(sum, expiresAt: live.expiresAt), outcome: .done)
    }

    private init(writing bytes: UnsafeRawBufferPointer, at offset: Int, _ live: StoredValue?) {
        let present = live?.bytes ?? .empty
        guard !bytes.isEmpty else {
            self.init(change: .none, outcome: .number, integer: Int64(present.count))
            return
        }
        let length = max(present.count, offset + bytes.count)
        guard length <= Limits.valueBytesMax else {
            self.init(failing: .valueTooLong(length))
            return
        }
        self.init(
            change: .splice(present, bytes, at: offset, expiresAt: live?.expiresAt ?? 0),
            outcome: .number,
            integer: Int64(length)
        )
    }

    private init(appending suffix: UnsafeRawBufferPointer, _ live: StoredValue?) {
        let present = live?.bytes ?? .empty
        let length = present.count + suffix.count
        guard length <= Limits.valueBytesMax else {
            self.init(failing: .valueTooLong(length))
            return
        }
        self.init(
            change: .set(present, suffix, expiresAt: live?.expiresAt ?? 0),
            outcome: .number,
            integer: Int64(length)
        )
    }
}

extension Condition {
    /// Whether the condition holds; `live` is nil if the key is absent or expired.
    package func holds(for live: StoredValue?) -> Bool {
        switch self {
        case .none: true
        case .absent: live == nil
        case .present: live != nil
        case .version(let version): (live?.version ?? 0) == version
        }
    }
}

extension Expiry {
    /// The absolute expiry time (0 for never), and whether it has passed at `time`; nil if it is out of range.
    fileprivate func moment(at time: UInt64, keeping present: UInt64) -> (expiresAt: UInt64, isOver: Bool)? {
        switch self {
        case .none: return (0, false)
        case .keep: return (present, false)
        case .after(let milliseconds):
            let (sum, overflows) = time.addingReportingOverflow(milliseconds)
            return overflows || sum > StoredValue.expiryMax ? nil : (sum, sum <= time)
        case .at(let milliseconds):
            return milliseconds > StoredValue.expiryMax ? nil : (milliseconds, milliseconds <= time)
        }
    }
}

extension UnsafeRawBufferPointer {
    package static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}
