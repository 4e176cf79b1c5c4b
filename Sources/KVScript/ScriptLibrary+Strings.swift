extension ScriptLibrary {
    /// `string`.
    static let strings: Functions = [
        "byte": { run, arguments throws(ScriptError) in
            let text = try arguments.bytes(0, run)
            let first = try arguments.whole(1, run, default: 1)
            return part(of: text, first, try arguments.whole(2, run, default: first)).map { .number(Double($0)) }
        },
        "char": { run, arguments throws(ScriptError) in
            var text: [UInt8] = []
            for position in 0..<arguments.count {
                guard let byte = UInt8(exactly: try arguments.whole(position, run)) else {
                    throw arguments.fault(position, "invalid value", run)
                }
                text.append(byte)
            }
            return [.string(text)]
        },
        "dump": { run, _ throws(ScriptError) in throw run.failure("unable to dump given function") },
        "find": { run, arguments throws(ScriptError) in
            let (text, pattern) = (try arguments.bytes(0, run), try arguments.bytes(1, run))
            // Past the end is the end.
            let start = min(begin(try arguments.whole(2, run, default: 1), text.count), text.count)
            let signs = Array("^$*+?.([%-".utf8)
            if arguments[3].isTrue || !pattern.contains(where: signs.contains) {
                guard let position = try firstOffset(of: pattern, in: text, from: start, run) else { return [.null] }
                return [.number(Double(position + 1)), .number(Double(position + pattern.count))]
            }
            var search = ScriptPattern(pattern, in: text, run)
            guard let match = try search.search(from: start) else { return [.null] }
            let positions: [ScriptValue] = [.number(Double(match.lowerBound + 1)), .number(Double(match.upperBound))]
            return positions + (search.captures.isEmpty ? [] : try search.values(match))
        },
        "format": { run, arguments throws(ScriptError) in
            let text = try ScriptFormat.write(try arguments.bytes(0, run), arguments, run)
            return [try run.made(text)]
        },
        "gfind": gmatch, "gmatch": gmatch,
        "gsub": { run, arguments throws(ScriptError) in try replaceAll(run, arguments) },
        "len": { run, arguments throws(ScriptError) in [.number(Double(try arguments.bytes(0, run).count))] },
        "lower": { run, arguments throws(ScriptError) in
            let isUpper = UInt8(ascii: "A")...UInt8(ascii: "Z")
            return [try run.made(try arguments.bytes(0, run).map { isUpper.contains($0) ? $0 | 0x20 : $0 })]
        },
        "match": { run, arguments throws(ScriptError) in
            let (text, pattern) = (try arguments.bytes(0, run), try arguments.bytes(1, run))
            let start = begin(try arguments.whole(2, run, default: 1), text.count)
            var search = ScriptPattern(pattern, in: text, run)
            guard start <= text.count, let match = try search.search(from: start) else { return [.null] }
            return try search.values(match)
        },
        "rep": { run, arguments throws(ScriptError) in
            let (text, count) = (try arguments.bytes(0, run), max(0, try arguments.whole(1, run)))
            // Counted before it is made; neither number is over 32 bits.
            try run.spend(steps: text.count * count >> 4, bytes: text.count * count)
            return [.string(Array(repeatElement(text, count: text.isEmpty ? 0 : count).joined()))]
        },
        "reverse": { run, arguments throws(ScriptError) in [try run.made(try arguments.bytes(0, run).reversed())] },
        "sub": { run, arguments throws(ScriptError) in
            let text = try arguments.bytes(0, run)
            let (first, last) = (try arguments.whole(1, run), try arguments.whole(2, run, default: -1))
            return [try run.made(Array(part(of: text, first, last)))]
        },
        "upper": { run, arguments throws(ScriptError) in
            let isLower = UInt8(ascii: "a")...UInt8(ascii: "z")
            return [try run.made(try arguments.bytes(0, run).map { isLower.contains($0) ? $0 & 0xdf : $0 })]
        },
    ]

    private static let gmatch: ScriptFunction.Body = { run, arguments throws(ScriptError) in
        let (text, pattern) = (try arguments.bytes(0, run), try arguments.bytes(1, run))
        let position = Cell(.number(0))
        let step = ScriptFunction("gmatch") { run, _ throws(ScriptError) in
            guard case .number(let start) = position.value else { return [.null] }
            var search = ScriptPattern(pattern, in: text, run)
            guard let match = try search.search(from: Int(start)) else {
                position.value = .null
                return [.null]
            }
            // What is empty is found once at each position.
            position.value = .number(Double(match.upperBound + (match.isEmpty ? 1 : 0)))
            return try search.values(match)
        }
        return [.function(step)]
    }

    /// Where a search begins, counted from 0, by a position counted from 1 or, where negative, from the end.
    private static func begin(_ position: Int, _ count: Int) -> Int {
        max(0, position > 0 ? position - 1 : position == 0 ? 0 : count + position)
    }

    /// The bytes from one position to another, both counted from 1 or, where negative, from the end.
    private static func part(of text: [UInt8], _ first: Int, _ last: Int) -> ArraySlice<UInt8> {
        let start = begin(first, text.count)
        let end = min(text.count, last < 0 ? text.count + last + 1 : last)
        return start < end ? text[start..<end] : []
    }

    private static func firstOffset(
        of part: [UInt8],
        in text: [UInt8],
        from start: Int,
        _ run: ScriptRun
    ) throws(ScriptError) -> Int? {
        guard text.count - start >= part.count else { return nil }
        for position in start...(text.count - part.count) {
            try run.spend()
            if text[position...].starts(with: part) { return position }
        }
        return nil
    }

    private static func replaceAll(
        _ run: ScriptRun,
        _ arguments: ScriptArguments
    ) throws(ScriptError) -> [ScriptValue] {
        let (text, pattern) = (try arguments.bytes(0, run), try arguments.bytes(1, run))
        let countMax = try arguments.whole(3, run, default: Int(Int32.max))
        var search = ScriptPattern(pattern, in: text, run)
        var result: [UInt8] = []
        var (position, count) = (0, 0)
        while count < countMax, let match = try search.search(from: position) {
            count += 1
            result += text[position..<match.lowerBound]
            let new = try replacement(arguments, search, match, run)
            try run.spend(bytes: new.count)
            result += new
            position = match.upperBound
            if match.isEmpty {
                // Nothing was found here: the byte stays, and the search goes on behind it.
                if position < text.count { result.append(text[position]) }
                position += 1
            }
            if position > text.count || search.isAnchored { break }
        }
        if position < text.count { result += text[position...] }
        return [try run.made(result), .number(Double(count))]
    }

    /// What stands in the place of a match: by a string, a table or a function; the match itself where they say `nil` or `false`.
    private static func replacement(
        _ arguments: ScriptArguments,
        _ search: ScriptPattern,
        _ match: Range<Int>,
        _ run: ScriptRun
    ) throws(ScriptError) -> [UInt8] {
        let found: ScriptValue
        switch arguments[2] {
        case .table(let table):
            let key = try search.value(of: 0, match)
            try run.spend(lookingFor: key)
            found = table[key]
        case .function: found = try run.call(arguments[2], try search.values(match)).first ?? .null
        case .string, .number:
            return try expand(arguments[2].bytes ?? [], search, match, run)
        default: throw arguments.fault(2, "string/function/table expected", run)
        }
        guard found.isTrue else { return search.whole(match) }
        guard let bytes = found.bytes else {
            throw run.failure("invalid replacement value (a \(found.typeName))")
        }
        return bytes
    }

    /// A replacement with `%0` to `%9` replaced by what was found.
    private static func expand(
        _ template: [UInt8],
        _ search: ScriptPattern,
        _ match: Range<Int>,
        _ run: ScriptRun
    ) throws(ScriptError) -> [UInt8] {
        var text: [UInt8] = []
        var position = 0
        while position < template.count {
            defer { position += 1 }
            guard template[position] == UInt8(ascii: "%"), position + 1 < template.count else {
                text.append(template[position])
                continue
            }
            position += 1
            switch template[position] {
            case UInt8(ascii: "0"): text += search.whole(match)
            case UInt8(ascii: "1")...UInt8(ascii: "9"):
                text += try search.value(of: Int(template[position] - UInt8(ascii: "1")), match).bytes ?? []
            case let byte: text.append(byte)
            }
            try run.spend(bytes: text.count >> 4)
        }
        return text
    }
}

/// `string.format`.
enum ScriptFormat {
    /// Writes a template with its directives replaced; each takes an argument behind the template.
    static func write(
        _ template: [UInt8],
        _ arguments: ScriptArguments,
        _ run: ScriptRun
    ) throws(ScriptError) -> [UInt8] {
        var text: [UInt8] = []
        var position = 0
        var argument = 0
        while position < template.count {
            guard template[position] == UInt8(ascii: "%") else {
                text.append(template[position])
                position += 1
                continue
            }
            position += 1
            if position < template.count, template[position] == UInt8(ascii: "%") {
                text.append(template[position])
                position += 1
                continue
            }
            let start = position
            while position < template.count, Array("-+ #0".utf8).contains(template[position]) { position += 1 }
            guard position - start <= 5 else { throw run.failure("invalid format (repeated flags)") }
            skipDigits(template, &position)
            if position < template.count, template[position] == UInt8(ascii: ".") {
                position += 1
                skipDigits(template, &position)
            }
            guard position < template.count else { throw run.failure("invalid option '%' to 'format'") }
            argument += 1
            let options = String(decoding: template[start..<position], as: UTF8.self)
            text += try one(options, template[position], argument, arguments, run)
            position += 1
            try run.spend(bytes: 32)
        }
        return text
    }

    /// At most two digits: a longer width is none.
    private static func skipDigits(_ template: [UInt8], _ position: inout Int) {
        for _ in 0..<2 where position < template.count && (0x30...0x39).contains(template[position]) { position += 1 }
    }

    private static func one(
        _ options: String,
        _ letter: UInt8,
        _ position: Int,
        _ arguments: ScriptArguments,
        _ run: ScriptRun
    ) throws(ScriptError) -> [UInt8] {
        let sign = String(UnicodeScalar(letter))
        switch letter {
        case UInt8(ascii: "c"): return [UInt8(truncatingIfNeeded: try arguments.whole(position, run))]
        case UInt8(ascii: "d"), UInt8(ascii: "i"), UInt8(ascii: "u"), UInt8(ascii: "x"), UInt8(ascii: "X"),
            UInt8(ascii: "o"):
            let number = try arguments.number(position, run).rounded(.towardZero)
            return Array(NumberText.format("%\(options)ll\(sign)", Int64(exactly: number) ?? .min).utf8)
        case UInt8(ascii: "e"), UInt8(ascii: "E"), UInt8(ascii: "f"), UInt8(ascii: "g"), UInt8(ascii: "G"):
            return Array(NumberText.format("%\(options)\(sign)", try arguments.number(position, run)).utf8)
        case UInt8(ascii: "q"): return quoted(try arguments.bytes(position, run))
        case UInt8(ascii: "s"): return padded(try arguments.bytes(position, run), options)
        default: throw run.failure("invalid option '%\(options)\(sign)' to 'format'")
        }
    }

    /// As a string is written in a script.
    private static func quoted(_ bytes: [UInt8]) -> [UInt8] {
        var text = [UInt8(ascii: "\"")]
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"), 0x0a: text += [UInt8(ascii: "\\"), byte]
            case 0x0d: text += Array("\\r".utf8)
            case 0: text += Array("\\000".utf8)
            default: text.append(byte)
            }
        }
        return text + [UInt8(ascii: "\"")]
    }

    /// Cut to the precision and filled up to the width.
    private static func padded(_ bytes: [UInt8], _ options: String) -> [UInt8] {
        let isLeft = options.contains("-")
        let parts = options.drop { "-+ #0".contains($0) }.split(separator: ".", omittingEmptySubsequences: false)
        let shown = parts.count > 1 ? Array(bytes.prefix(Int(parts[1]) ?? 0)) : bytes
        let fill = Array(
            repeating: UInt8(ascii: " "),
            count: max(0, (parts.first.flatMap { Int($0) } ?? 0) - shown.count)
        )
        return isLeft ? shown + fill : fill + shown
    }
}
