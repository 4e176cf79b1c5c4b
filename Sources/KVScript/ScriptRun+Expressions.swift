import Glibc

extension ScriptRun {
    /// The value of an expression; the first where it has several.
    func value(_ index: Int, _ frame: Frame) throws(ScriptError) -> ScriptValue {
        try spend()
        switch script.expressions[index] {
        case .null: return .null
        case .boolean(let value): return .boolean(value)
        case .number(let number): return .number(number)
        case .string(let word): return .string(script.strings[word])
        case .local(let slot, _): return frame.cells[slot].value
        case .captured(let index, _): return frame.captured[index].value
        case .global(let name): return try global(name, at: index)
        case .extra: return frame.extra.first ?? .null
        case .function(let function): return try close(function, frame)
        case .call, .method: return try values(of: index, frame).first ?? .null
        default: return try nested(index, frame)
        }
    }

    /// The values of a list; all of the last expression's.
    func values(_ list: Range<Int>, _ frame: Frame) throws(ScriptError) -> [ScriptValue] {
        var values: [ScriptValue] = []
        values.reserveCapacity(list.count)
        for index in list.dropLast() { values.append(try value(script.lists[index], frame)) }
        if let last = list.last { values += try self.values(of: script.lists[last], frame) }
        return values
    }

    /// All values of an expression.
    func values(of index: Int, _ frame: Frame) throws(ScriptError) -> [ScriptValue] {
        switch script.expressions[index] {
        case .extra:
            try spend(steps: frame.extra.count, bytes: 16 * frame.extra.count)
            return frame.extra
        case .call, .method:
            let (called, arguments) = try callee(of: index, frame)
            return try call(called, arguments, at: index) { nameOfCallee(at: index, called) }
        default: return [try value(index, frame)]
        }
    }

    /// What a call calls, and with what.
    func callee(of index: Int, _ frame: Frame) throws(ScriptError) -> (called: ScriptValue, arguments: [ScriptValue]) {
        try spend()
        switch script.expressions[index] {
        case .call(let function, let arguments):
            let called = try value(function, frame)
            return (called, try values(arguments, frame))
        case .method(let owner, let name, let arguments):
            let holder = try value(owner, frame)
            let method = try element(holder, .string(script.strings[name]), of: owner, at: index)
            return (method, [holder] + (try values(arguments, frame)))
        default: return (.null, [])
        }
    }

    /// What an error calls what a call calls.
    func nameOfCallee(at index: Int, _ called: ScriptValue) -> String {
        switch script.expressions[index] {
        case .call(let function, _): description(of: function, called)
        case .method(_, let name, _): "method '\(word(name))' (a \(called.typeName) value)"
        default: "a \(called.typeName) value"
        }
    }

    /// Expressions that hold others.
    private func nested(_ index: Int, _ frame: Frame) throws(ScriptError) -> ScriptValue {
        try deeper(at: index)
        defer { shallower() }
        switch script.expressions[index] {
        case .single(let inner): return try value(inner, frame)
        case .not(let inner): return .boolean(try !value(inner, frame).isTrue)
        case .and(let left, let right):
            let first = try value(left, frame)
            return first.isTrue ? try value(right, frame) : first
        case .or(let left, let right):
            let first = try value(left, frame)
            return first.isTrue ? first : try value(right, frame)
        case .negate(let inner):
            let value = try value(inner, frame)
            guard let number = value.number else { throw noNumber(inner, value, at: index) }
            return .number(-number)
        case .length(let inner):
            switch try value(inner, frame) {
            case .string(let bytes): return .number(Double(bytes.count))
            case .table(let table): return .number(Double(table.list.count))
            case let other: throw fault("attempt to get length of \(description(of: inner, other))", at: index)
            }
        case .binary(let sign, let left, let right): return try combine(sign, left, right, frame, at: index)
        case .element(let owner, let key):
            let holder = try value(owner, frame)
            return try element(holder, try value(key, frame), of: owner, at: index)
        case .table(let fields, let list): return .table(try table(fields, list, frame))
        default: return .null
        }
    }

    // MARK: Parts

    private func global(_ name: Int, at index: Int) throws(ScriptError) -> ScriptValue {
        if let found = global(script.strings[name]) { return found }
        throw noGlobal(script.strings[name], at: index)
    }

    private func noGlobal(_ name: [UInt8], at index: Int) -> ScriptError {
        let word = String(decoding: name, as: UTF8.self)
        let reason = ScriptLibrary.absent.contains(word) ? ", which this server does not have" : ""
        return fault("Script attempted to access nonexistent global variable '\(word)'\(reason)", at: index)
    }

    private func close(_ index: Int, _ frame: Frame) throws(ScriptError) -> ScriptValue {
        let captured = script.functions[index].captures.map { capture in
            switch capture {
            case .local(let slot): frame.cells[slot]
            case .captured(let index): frame.captured[index]
            }
        }
        return .function(try makeFunction(index, captured))
    }

    private func table(_ fields: Range<Int>, _ list: Range<Int>, _ frame: Frame) throws(ScriptError) -> ScriptTable {
        let table = try makeTable(try values(list, frame))
        for index in fields {
            let field = script.fields[index]
            try set(table, try value(field.key, frame), try value(field.value, frame), at: field.key)
        }
        return table
    }

    private func element(
        _ holder: ScriptValue,
        _ key: ScriptValue,
        of owner: Int,
        at index: Int
    ) throws(ScriptError) -> ScriptValue {
        try spend(lookingFor: key)
        switch holder {
        case .table(let table):
            let found = table[key]
            if found.isNull, table.use == .readingWhatIsThere { throw noGlobal(key.bytes ?? [], at: index) }
            return found
        case .string:
            // Strings have the functions of their library as methods.
            guard case .table(let library)? = global(Array("string".utf8)) else { return .null }
            return library[key]
        default: throw fault("attempt to index \(description(of: owner, holder))", at: index)
        }
    }

    private func word(_ index: Int) -> String { String(decoding: script.strings[index], as: UTF8.self) }

    /// What an error calls the value of an expression: `local 'x' (a nil value)`.
    func description(of index: Int, _ value: ScriptValue) -> String {
        let kind = "a \(value.typeName) value"
        switch script.expressions[index] {
        case .local(_, let name): return "local '\(word(name))' (\(kind))"
        case .captured(_, let name): return "upvalue '\(word(name))' (\(kind))"
        case .global(let name): return "global '\(word(name))' (\(kind))"
        case .element(_, let key):
            guard case .string(let name) = script.expressions[key] else { return "field '?' (\(kind))" }
            return "field '\(word(name))' (\(kind))"
        default: return kind
        }
    }

    private func noNumber(_ operand: Int, _ value: ScriptValue, at index: Int) -> ScriptError {
        fault("attempt to perform arithmetic on \(description(of: operand, value))", at: index)
    }

    // MARK: Signs

    private func combine(
        _ sign: Script.Operator,
        _ left: Int,
        _ right: Int,
        _ frame: Frame,
        at index: Int
    ) throws(ScriptError) -> ScriptValue {
        let (one, other) = (try value(left, frame), try value(right, frame))
        switch sign {
        case .equal: return .boolean(try areEqual(one, other))
        case .unequal: return .boolean(try !areEqual(one, other))
        case .less: return .boolean(try isLess(one, other, at: index))
        case .greater: return .boolean(try isLess(other, one, at: index))
        case .lessOrEqual: return .boolean(try isLess(one, other, orEqual: true, at: index))
        case .greaterOrEqual: return .boolean(try isLess(other, one, orEqual: true, at: index))
        case .join:
            guard let head = one.bytes, let tail = other.bytes else {
                let (operand, value) = one.bytes == nil ? (left, one) : (right, other)
                throw fault("attempt to concatenate \(description(of: operand, value))", at: index)
            }
            try spend(steps: (head.count + tail.count) >> 4, bytes: head.count + tail.count)
            return .string(head + tail)
        case .add, .subtract, .multiply, .divide, .modulo, .power:
            guard let first = one.number else { throw noNumber(left, one, at: index) }
            guard let second = other.number else { throw noNumber(right, other, at: index) }
            return .number(Self.calculate(sign, first, second))
        }
    }

    private static func calculate(_ sign: Script.Operator, _ one: Double, _ other: Double) -> Double {
        switch sign {
        case .add: one + other
        case .subtract: one - other
        case .multiply: one * other
        case .divide: one / other
        case .modulo: one - (one / other).rounded(.down) * other
        default: pow(one, other)
        }
    }

    /// Whether one value comes before another; only numbers and strings have an order, each their own.
    func isLess(
        _ one: ScriptValue,
        _ other: ScriptValue,
        orEqual: Bool = false,
        at index: Int? = nil
    ) throws(ScriptError) -> Bool {
        switch (one, other) {
        case (.number(let one), .number(let other)): return orEqual ? one <= other : one < other
        case (.string(let one), .string(let other)):
            try spend(goingThrough: min(one.count, other.count))
            return orEqual ? !other.lexicographicallyPrecedes(one) : one.lexicographicallyPrecedes(other)
        default:
            let what =
                one.typeName == other.typeName
                ? "attempt to compare two \(one.typeName) values"
                : "attempt to compare \(one.typeName) with \(other.typeName)"
            throw index.map { fault(what, at: $0) } ?? failure(what)
        }
    }
}
