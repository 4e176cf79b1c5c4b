/// The functions of Lua 5.1 that scripts find: these here, and the tables `string`, `table` and `math`.
enum ScriptLibrary {
    typealias Functions = [String: ScriptFunction.Body]

    /// What a name of the library stands for: made anew for each run.
    static func value(_ name: [UInt8]) -> ScriptValue? {
        let name = String(decoding: name, as: UTF8.self)
        if let body = functions[name] { return .function(ScriptFunction(name, body)) }
        guard let found = tables[name] else { return name == "_VERSION" ? .text("Lua 5.1") : nil }
        let table = ScriptTable()
        for (name, body) in found { table.set(.text(name), .function(ScriptFunction(name, body))) }
        if name == "math" {
            table.set(.text("pi"), .number(.pi))
            table.set(.text("huge"), .number(.infinity))
        }
        table.use = .reading
        return .table(table)
    }

    /// Every name that `value` knows.
    static let names = Set((Array(functions.keys) + Array(tables.keys) + ["_VERSION"]).map { Array($0.utf8) })

    /// What scripts of Redis find and these do not.
    static let absent: Set = [
        "bit", "cjson", "cmsgpack", "coroutine", "getmetatable", "setmetatable", "struct",
    ]

    private static let tables: [String: Functions] = ["string": strings, "table": tableFunctions, "math": numbers]

    private static let functions: Functions = [
        "assert": { run, arguments throws(ScriptError) in
            if try arguments.any(0, run).isTrue { return arguments.values }
            let message = arguments.count > 1 ? arguments[1] : .text("assertion failed!")
            throw ScriptError(message, line: run.line)
        },
        "collectgarbage": { run, arguments throws(ScriptError) in
            // What a run has made goes with it.
            let option = arguments[0].isNull ? [] : try arguments.bytes(0, run)
            switch String(decoding: option, as: UTF8.self) {
            case "", "collect", "stop", "restart": return [.number(0)]
            case "count": return [.number(Double(run.byteCount) / 1_024)]
            case "step": return [.boolean(false)]
            case "setpause", "setstepmul": return [.number(200)]
            case let other: throw arguments.fault(0, "invalid option '\(other)'", run)
            }
        },
        "error": { run, arguments throws(ScriptError) in
            let level = try arguments.whole(1, run, default: 1)
            guard let text = arguments[0].bytes, let line = run.line(ofLevel: level) else {
                throw ScriptError(arguments[0], line: run.line)
            }
            throw ScriptError(.string(Array("\(run.location(line)) ".utf8) + text), line: line)
        },
        "gcinfo": { run, _ throws(ScriptError) in [.number(Double(run.byteCount / 1_024))] },
        "ipairs": { run, arguments throws(ScriptError) in
            let step = ScriptFunction("ipairs") { run, arguments throws(ScriptError) in
                let index = try arguments.number(1, run) + 1
                let value = try arguments.table(0, run)[.number(index)]
                return value.isNull ? [.null] : [.number(index), value]
            }
            return [.function(step), .table(try arguments.table(0, run)), .number(0)]
        },
        "load": { run, arguments throws(ScriptError) in
            let reader = try arguments.function(0, run)
            var source: [UInt8] = []
            while let part = try run.call(reader, []).first, !part.isNull {
                guard let bytes = part.bytes else { throw run.failure("reader function must return a string") }
                if bytes.isEmpty { break }
                try run.spend(steps: 1 + bytes.count >> 4, bytes: bytes.count)
                source += bytes
            }
            return try run.load(source, name: arguments[1].bytes ?? Array("=(load)".utf8))
        },
        "loadstring": { run, arguments throws(ScriptError) in
            let source = try arguments.bytes(0, run)
            return try run.load(source, name: arguments[1].isNull ? source : try arguments.bytes(1, run))
        },
        "next": { run, arguments throws(ScriptError) in try next(run, arguments) },
        "pairs": { run, arguments throws(ScriptError) in
            [.function(ScriptFunction("next", next)), .table(try arguments.table(0, run)), .null]
        },
        "pcall": { run, arguments throws(ScriptError) in
            try protected(run, try arguments.any(0, run), Array(arguments.values.dropFirst()))
        },
        "xpcall": { run, arguments throws(ScriptError) in
            try protected(run, try arguments.any(0, run), [], handler: arguments[1])
        },
        "rawequal": { run, arguments throws(ScriptError) in
            [.boolean(try run.areEqual(try arguments.any(0, run), try arguments.any(1, run)))]
        },
        "rawget": { run, arguments throws(ScriptError) in
            try run.spend(lookingFor: arguments[1])
            return [try arguments.table(0, run)[arguments[1]]]
        },
        "rawset": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            try set(table, arguments[1], arguments[2], run)
            return [.table(table)]
        },
        "select": { run, arguments throws(ScriptError) in
            if arguments[0] == .text("#") { return [.number(Double(arguments.count - 1))] }
            let index = try arguments.whole(0, run)
            guard index != 0, index >= 1 - arguments.count else { throw arguments.fault(0, "index out of range", run) }
            return Array(index > 0 ? arguments.values.dropFirst(index) : arguments.values.suffix(-index))
        },
        "tonumber": { run, arguments throws(ScriptError) in
            let value = try arguments.any(0, run)
            let base = try arguments.whole(1, run, default: 10)
            guard (2...36).contains(base) else { throw arguments.fault(1, "base out of range", run) }
            let number = base == 10 ? value.number : NumberText.read(try arguments.bytes(0, run), base: base)
            return [number.map { .number($0) } ?? .null]
        },
        "tostring": { run, arguments throws(ScriptError) in [.string(text(of: try arguments.any(0, run)))] },
        "type": { run, arguments throws(ScriptError) in [.text(try arguments.any(0, run).typeName)] },
        "unpack": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            let first = try arguments.whole(1, run, default: 1)
            let last = try arguments.whole(2, run, default: table.list.count)
            guard first <= last else { return [] }
            guard last - first < 8_000 else { throw run.failure("too many results to unpack") }
            try run.spend(steps: last - first)
            return (first...last).map { table[.number(Double($0))] }
        },
    ]

    private static func next(_ run: ScriptRun, _ arguments: ScriptArguments) throws(ScriptError) -> [ScriptValue] {
        try run.spend(lookingFor: arguments[1])
        var passed = 0
        let found = try arguments.table(0, run).next(after: arguments[1], passing: &passed)
        try run.spend(steps: passed >> 2)
        switch found {
        case .entry(let key, let value): return [key, value]
        case .end: return [.null]
        case .unknownKey: throw run.failure("invalid key to 'next'")
        }
    }

    /// Calls a function and gives back whether it went well, before what it gave back or its error.
    private static func protected(
        _ run: ScriptRun,
        _ function: ScriptValue,
        _ arguments: [ScriptValue],
        handler: ScriptValue? = nil
    ) throws(ScriptError) -> [ScriptValue] {
        do throws(ScriptError) {
            return [.boolean(true)] + (try run.call(function, arguments))
        } catch {
            if error.isFinal { throw error }
            // What a host says of its errors is a table for it, and the text for a script, as in Redis.
            var value = error.value
            if case .table(let table) = value, case .string = table["err"] { value = table["err"] }
            guard let handler else { return [.boolean(false), value] }
            return [.boolean(false)] + (try run.call(handler, [value]))
        }
    }

    static func set(
        _ table: ScriptTable,
        _ key: ScriptValue,
        _ value: ScriptValue,
        _ run: ScriptRun
    ) throws(ScriptError) {
        guard table.use == .free else {
            throw ScriptError(.text("Attempt to modify a readonly table"), line: run.line)
        }
        if key.isNull { throw run.failure("table index is nil") }
        if case .number(let number) = key, number.isNaN { throw run.failure("table index is NaN") }
        try run.spend(lookingFor: key)
        try run.spend(bytes: 64)
        table.set(key, value)
    }

    /// What `tostring` makes of a value.
    ///
    /// Where a table is in memory is nobody's business: all look alike.
    private static func text(of value: ScriptValue) -> [UInt8] {
        switch value {
        case .null: Array("nil".utf8)
        case .boolean(let value): Array("\(value)".utf8)
        case .table, .function: Array("\(value.typeName): 0x0".utf8)
        default: value.bytes ?? []
        }
    }
}
