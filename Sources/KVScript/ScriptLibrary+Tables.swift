import Glibc

extension ScriptLibrary {
    /// `table`.
    static let tableFunctions: Functions = [
        "concat": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            let separator = arguments[1].isNull ? [] : try arguments.bytes(1, run)
            let first = try arguments.whole(2, run, default: 1)
            let last = try arguments.whole(3, run, default: table.list.count)
            var text: [UInt8] = []
            guard first <= last else { return [.string(text)] }
            for index in first...last {
                let value = table[.number(Double(index))]
                guard let part = value.bytes else {
                    throw run.failure(
                        "invalid value (\(value.typeName)) at index \(index) in table for 'concat'"
                    )
                }
                try run.spend(bytes: part.count + separator.count)
                text += part
                if index < last { text += separator }
            }
            try run.spend(goingThrough: text.count)
            return [.string(text)]
        },
        "foreach": { run, arguments throws(ScriptError) in
            let (table, body) = (try arguments.table(0, run), try arguments.function(1, run))
            return try visit(table.pairs, body, run)
        },
        "foreachi": { run, arguments throws(ScriptError) in
            let (table, body) = (try arguments.table(0, run), try arguments.function(1, run))
            return try visit(table.list.enumerated().map { (.number(Double($0.offset + 1)), $0.element) }, body, run)
        },
        "getn": { run, arguments throws(ScriptError) in [.number(Double(try arguments.table(0, run).list.count))] },
        "insert": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            let end = table.list.count + 1
            switch arguments.count {
            case 2: try set(table, .number(Double(end)), arguments[1], run)
            case 3:
                let index = try arguments.whole(1, run)
                try run.spend(steps: max(0, end - index) >> 4)
                if (1..<end).contains(index) {
                    try run.spend(bytes: 64)
                    table.insert(arguments[2], at: index - 1)
                } else {
                    try set(table, .number(Double(index)), arguments[2], run)
                }
            default: throw run.failure("wrong number of arguments to 'insert'")
            }
            return []
        },
        "maxn": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            try run.spend(steps: table.fieldCount >> 2)
            return [.number(table.greatestNumber)]
        },
        "remove": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            let index = try arguments.whole(1, run, default: table.list.count)
            guard (1...max(1, table.list.count)).contains(index), !table.list.isEmpty else { return [] }
            try run.spend(steps: (table.list.count - index) >> 4)
            return [table.remove(at: index - 1)]
        },
        "setn": { run, _ throws(ScriptError) in throw run.failure("'setn' is obsolete") },
        "sort": { run, arguments throws(ScriptError) in
            let table = try arguments.table(0, run)
            let order = arguments[1].isNull ? nil : try arguments.function(1, run)
            table.replaceList(try sorted(table.list, order, run))
            return []
        },
    ]

    /// Calls a function with each entry until it gives something back.
    private static func visit(
        _ entries: [(key: ScriptValue, value: ScriptValue)],
        _ body: ScriptValue,
        _ run: ScriptRun
    ) throws(ScriptError) -> [ScriptValue] {
        try run.spend(steps: entries.count >> 2)
        for entry in entries {
            if let found = try run.call(body, [entry.key, entry.value]).first, !found.isNull { return [found] }
        }
        return []
    }

    /// The values in order, by merging: an order that contradicts itself puts them somehow and does no harm.
    private static func sorted(
        _ values: [ScriptValue],
        _ order: ScriptValue?,
        _ run: ScriptRun
    ) throws(ScriptError) -> [ScriptValue] {
        guard values.count > 1 else { return values }
        let middle = values.count / 2
        let left = try sorted(Array(values[..<middle]), order, run)
        let right = try sorted(Array(values[middle...]), order, run)
        var merged: [ScriptValue] = []
        merged.reserveCapacity(values.count)
        var (one, other) = (0, 0)
        while one < left.count, other < right.count {
            try run.spend()
            let isLess =
                if let order {
                    try run.call(order, [right[other], left[one]]).first?.isTrue ?? false
                } else {
                    try run.isLess(right[other], left[one])
                }
            if isLess {
                merged.append(right[other])
                other += 1
            } else {
                merged.append(left[one])
                one += 1
            }
        }
        return merged + left[one...] + right[other...]
    }

    private static func one(_ calculate: @escaping @Sendable (Double) -> Double) -> ScriptFunction.Body {
        { run, arguments throws(ScriptError) in [.number(calculate(try arguments.number(0, run)))] }
    }

    private static func two(_ calculate: @escaping @Sendable (Double, Double) -> Double) -> ScriptFunction.Body {
        { run, arguments throws(ScriptError) in
            [.number(calculate(try arguments.number(0, run), try arguments.number(1, run)))]
        }
    }

    /// The one of all arguments that `isBetter` than the others.
    private static func best(_ isBetter: @escaping @Sendable (Double, Double) -> Bool) -> ScriptFunction.Body {
        { run, arguments throws(ScriptError) in
            var found = try arguments.number(0, run)
            for index in 1..<max(1, arguments.count) {
                let number = try arguments.number(index, run)
                if isBetter(number, found) { found = number }
            }
            return [.number(found)]
        }
    }

    /// `math`.
    static let numbers: Functions = [
        "abs": one { abs($0) }, "ceil": one { $0.rounded(.up) }, "floor": one { $0.rounded(.down) },
        "sqrt": one { $0.squareRoot() }, "exp": one { exp($0) }, "log": one { log($0) }, "log10": one { log10($0) },
        "sin": one { sin($0) }, "cos": one { cos($0) }, "tan": one { tan($0) },
        "asin": one { asin($0) }, "acos": one { acos($0) }, "atan": one { atan($0) }, "atan2": two { atan2($0, $1) },
        "sinh": one { sinh($0) }, "cosh": one { cosh($0) }, "tanh": one { tanh($0) },
        "deg": one { $0 * 180 / .pi }, "rad": one { $0 * .pi / 180 },
        "ldexp": two { $0 * pow(2, $1.rounded(.towardZero)) },
        "pow": two { pow($0, $1) }, "fmod": two { fmod($0, $1) }, "mod": two { fmod($0, $1) },
        "max": best { $0 > $1 }, "min": best { $0 < $1 },
        "frexp": { run, arguments throws(ScriptError) in
            let number = try arguments.number(0, run)
            guard number.isFinite, number != 0 else { return [.number(number), .number(0)] }
            // Redis's has its fraction from a half up to 1.
            let fraction = Double(sign: number.sign, exponent: -1, significand: number.significand)
            return [.number(fraction), .number(Double(number.exponent + 1))]
        },
        "modf": { run, arguments throws(ScriptError) in
            let number = try arguments.number(0, run)
            let whole = number.rounded(.towardZero)
            return [.number(whole), .number(number.isInfinite ? 0 : number - whole)]
        },
        "random": { run, arguments throws(ScriptError) in
            let drawn = run.draw()
            guard arguments.count > 0 else { return [.number(drawn)] }
            let low = arguments.count > 1 ? try arguments.number(0, run).rounded(.down) : 1
            let high = try arguments.number(arguments.count > 1 ? 1 : 0, run).rounded(.down)
            guard low <= high else { throw arguments.fault(arguments.count > 1 ? 1 : 0, "interval is empty", run) }
            return [.number(low + (drawn * (high - low + 1)).rounded(.down))]
        },
        "randomseed": { run, arguments throws(ScriptError) in
            run.seed(try arguments.number(0, run))
            return []
        },
    ]
}
