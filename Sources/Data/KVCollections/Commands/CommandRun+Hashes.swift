import KVRequests

extension CommandRun {
    /// The latest allowed expiry time of a field, in Unix milliseconds, as in Redis.
    static let fieldExpiryMax = (1 << 46) - 1
    /// The maximum number of expired fields that one call of `purge` removes.
    private static let purgedFieldsMax = 1_024
    static let fieldCountError = "Number of fields must be a positive integer"

    /// Runs HSET or HMSET.
    func setFields() throws {
        guard !arguments.count.isMultiple(of: 2) else { throw ServiceError.wrongArity(command) }
        let hash = try editOrCreate(arguments[0], .hash)
        let added = try stride(from: 1, to: arguments.count, by: 2).count {
            try hash.setField(arguments[$0], to: arguments[$0 + 1])
        }
        reply(command == .hset ? .integer(Int64(added)) : .ok)
    }

    func setFieldIfAbsent() throws {
        let hash = try editOrCreate(arguments[0], .hash)
        reply(try hash.field(arguments[1]) == nil && hash.setField(arguments[1], to: arguments[2]))
    }

    func getFields() throws {
        let hash = try read(arguments[0], .hash)
        reply(.array(arguments.count - 1))
        for name in arguments.dropFirst() { try reply(hash?.value(ofField: name)) }
    }

    func incrementField() throws {
        let amount = try integer(2)
        var sum = 0
        try updateField { value in
            guard let number = value.integer else { throw ServiceError(.notAnInteger, "hash value is not an integer") }
            let (result, overflows) = Int(number).addingReportingOverflow(amount)
            guard !overflows else { throw ServiceError.overflow }
            sum = result
            return Bytes(text: String(sum))
        }
        reply(sum)
    }

    func addDecimalToField() throws {
        guard let amount = try decimalNumber(arguments[2]) else {
            let isInfinite = arguments[2].score?.isInfinite == true
            throw isInfinite ? ServiceError.refused("value is NaN or Infinity") : ServiceError.notAFloat
        }
        try updateField { value in
            guard let number = try decimalNumber(value) else {
                throw ServiceError(.notANumber, "hash value is not a float")
            }
            guard let sum = number.adding(amount).map({ Bytes(text: $0.text) }) else {
                throw workspace.context.isTrial ? Decision.Failure.decimalTooLarge.error : ServiceError.overflow
            }
            try reply(sum)
            return sum
        }
    }

    /// Returns nil for a text that is not a decimal number; in a trial, a number that is too large is refused instead.
    private func decimalNumber(_ text: Bytes) throws -> DecimalNumber? {
        if let number = text.withUnsafeBytes(DecimalNumber.init) { return number }
        guard workspace.context.isTrial, text.withUnsafeBytes(DecimalNumber.isPastLimits) else { return nil }
        throw ServiceError.decimalPastLimits
    }

    /// Updates the field that the command names; an absent field counts as 0.
    private func updateField(_ update: (Bytes) throws -> Bytes) throws {
        try editOrCreate(arguments[0], .hash).updateField(arguments[1]) { try update($0 ?? Bytes(text: "0")) }
    }

    // MARK: Fields that expire

    /// HEXPIRE and its variants; each field gets −2 (absent), 0 (condition not met), 1 (set) or 2 (removed).
    func expireFields(millisecondsPerUnit: Int, isAbsolute: Bool) throws {
        let hash = try edit(arguments[0], .hash)
        let moment = try fieldExpiry(at: 1, millisecondsPerUnit: millisecondsPerUnit, isAbsolute: isAbsolute)
        let rules: [(word: StaticString, holds: (UInt64) -> Bool)] = [
            ("NX", { $0 == 0 }), ("XX", { $0 != 0 }), ("GT", { $0 != 0 && moment > $0 }),
            ("LT", { $0 == 0 || moment < $0 }),
        ]
        let rule = rules.first { arguments[2].matches($0.word) }
        let countError = "Parameter `numFields` should be greater than 0"
        try forEachField(of: hash, from: rule == nil ? 2 : 3, countError) { hash, name, field in
            guard rule?.holds(field.expiresAt) ?? true else { return .integer(0) }
            guard moment > workspace.context.time else {
                try hash.remove(name)
                return .integer(2)
            }
            try setExpiry(moment, name, field, in: hash)
            return .integer(1)
        }
    }

    /// Parses the argument at `index` as a field's expiry, and returns it in logged time.
    func fieldExpiry(at index: Int, millisecondsPerUnit: Int, isAbsolute: Bool) throws -> UInt64 {
        let time = try integer(index)
        guard time >= 0 else { throw ServiceError.refused("invalid expire time, must be >= 0") }
        let base = isAbsolute ? 0 : Int(clamping: workspace.context.time)
        guard time <= (Self.fieldExpiryMax - base) / millisecondsPerUnit else {
            throw ServiceError.refused("invalid expire time in '\(command.name)' command")
        }
        return UInt64(base + time * millisecondsPerUnit) + (isAbsolute ? millisecondsAhead : 0)
    }

    func persistFields() throws {
        try forEachField(of: edit(arguments[0], .hash)) { hash, name, field in
            guard field.expiresAt != 0 else { return .integer(-1) }
            try setExpiry(0, name, field, in: hash)
            return .integer(1)
        }
    }

    func getFieldExpiries() throws {
        try forEachField(of: read(arguments[0], .hash)) { _, _, field in
            field.expiresAt == 0 ? .integer(-1) : .moment(milliseconds: field.expiresAt)
        }
    }

    /// Removes a batch of expired fields, and replies with the number of expired fields that remain.
    func purgeFields() throws {
        let hash = try edit(arguments[0], .hash)
        try hash?.purge(countMax: Self.purgedFieldsMax)
        reply(hash?.expiredCount ?? 0)
    }

    func setExpiry(_ moment: UInt64, _ name: Bytes, _ field: Field, in hash: StoredCollection) throws {
        var field = field
        field.expiresAt = moment
        try hash.store(name, field: field)
        try hash.changed()
    }

    /// Parses `FIELDS count field…`, and replies with one value for each field.
    private func forEachField(
        of hash: StoredCollection?,
        from index: Int = 1,
        _ countError: String = CommandRun.fieldCountError,
        _ body: (StoredCollection, Bytes, Field) throws -> ResultToken
    ) throws {
        let names = try fieldNames(from: index, countError)
        reply(.array(names.count))
        for name in names {
            if let hash, let field = try hash.field(name) { reply(try body(hash, name, field)) } else { reply(-2) }
        }
    }

    /// Parses `FIELDS count field…`, which must be the last arguments.
    func fieldNames(
        from index: Int = 1,
        _ countError: String = CommandRun.fieldCountError
    ) throws -> Slice<CallArguments> {
        guard arguments[index].matches("FIELDS") else {
            throw ServiceError.refused("Mandatory argument FIELDS is missing or not at the right position")
        }
        let names = arguments.dropFirst(index + 2)
        guard try integer(index + 1, atLeast: 1, countError) == names.count else {
            throw ServiceError.refused("The `numfields` parameter must match the number of arguments")
        }
        return names
    }
}
