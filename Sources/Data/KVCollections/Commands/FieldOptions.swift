import KVRequests

/// The arguments of HGETEX and HSETEX after the key, which can come in any order.
struct FieldOptions {
    enum ExpiryChange: Equatable {
        /// KEEPTTL, or HGETEX without an option.
        case keep
        /// PERSIST, or HSETEX without an option.
        case remove
        /// The new expiry, in logged time.
        case set(UInt64)
    }

    private static let units: [(word: StaticString, milliseconds: Int, isAbsolute: Bool)] = [
        ("EX", 1_000, false), ("PX", 1, false), ("EXAT", 1_000, true), ("PXAT", 1, true),
    ]

    /// The names of the fields; for HSETEX, each is followed by its value.
    let fields: Slice<CallArguments>
    let expiry: ExpiryChange
    /// True if all fields must exist (FXX), and false if none may exist (FNX).
    private(set) var mustExist: Bool?

    init(_ run: CommandRun) throws {
        let isSet = run.command == .hsetex
        let plainOption: StaticString = isSet ? "KEEPTTL" : "PERSIST"
        var (fields, expiry): (Slice<CallArguments>?, ExpiryChange?) = (nil, nil)
        var (mustExist, index): (Bool?, Int) = (nil, 1)
        while index < run.arguments.count {
            let word = run.arguments[index]
            let unit = Self.units.first { word.matches($0.word) }
            if expiry != nil, unit != nil || word.matches(plainOption) {
                throw ServiceError.refused(
                    "Only one of EX, PX, EXAT, PXAT or \(plainOption) arguments can be specified"
                )
            }
            index += 1
            if word.matches("FIELDS") {
                guard fields == nil else { throw ServiceError.refused("FIELDS keyword specified multiple times") }
                let found = try Self.fields(of: run, countAt: index, width: isSet ? 2 : 1)
                (fields, index) = (found, found.endIndex)
            } else if let unit {
                guard index < run.arguments.count else { throw ServiceError.refused("missing expire time") }
                expiry = .set(
                    try run.fieldExpiry(at: index, millisecondsPerUnit: unit.milliseconds, isAbsolute: unit.isAbsolute)
                )
                index += 1
            } else if word.matches(plainOption) {
                expiry = isSet ? .keep : .remove
            } else if isSet, word.matches("FXX") || word.matches("FNX") {
                guard mustExist == nil else {
                    throw ServiceError.refused("Only one of FXX or FNX arguments can be specified")
                }
                mustExist = word.matches("FXX")
            } else {
                throw ServiceError.refused("unknown argument: \(word.shown)")
            }
        }
        guard let fields else { throw ServiceError.refused("missing FIELDS argument") }
        (self.fields, self.expiry, self.mustExist) = (fields, expiry ?? (isSet ? .remove : .keep), mustExist)
    }

    private static func fields(of run: CommandRun, countAt index: Int, width: Int) throws -> Slice<CallArguments> {
        guard index < run.arguments.count else { throw ServiceError.wrongArity(run.command) }
        guard let count = run.arguments[index].integer.flatMap(Int32.init(exactly:)), count > 0 else {
            throw ServiceError.refused("invalid number of fields")
        }
        let end = index + 1 + Int(count) * width
        guard end <= run.arguments.count else { throw ServiceError.refused("wrong number of arguments") }
        return run.arguments[index + 1..<end]
    }
}
