/// Looks for a pattern of Lua in bytes: `%a`, `[^x-z]`, `*`, `+`, `-`, `?`, `%b()`, `%f[x]`, captures, anchors.
///
/// It goes back where a longer try fails, as Lua does; every try is a step of the run, so that no pattern takes for ever.
struct ScriptPattern {
    /// A part that was found: from where to where; without an end, a place.
    struct Capture {
        var start: Int
        var end: Int?
        var isOpen = true
    }

    private static let capturesMax = 32
    /// How many parts of a pattern may be tried one within the other.
    private static let depthMax = 200

    private let text: [UInt8]
    private let pattern: [UInt8]
    private let run: ScriptRun
    private(set) var captures: [Capture] = []
    private var depth = 0

    init(_ pattern: [UInt8], in text: [UInt8], _ run: ScriptRun) {
        self.pattern = pattern
        self.text = text
        self.run = run
    }

    /// Whether it matches only where the search begins.
    var isAnchored: Bool { pattern.first == UInt8(ascii: "^") }

    /// The first match from `start` on.
    mutating func search(from start: Int) throws(ScriptError) -> Range<Int>? {
        var start = start
        while start <= text.count {
            captures = []
            if let end = try match(start, isAnchored ? 1 : 0) { return start..<end }
            if isAnchored { return nil }
            start += 1
        }
        return nil
    }

    /// All bytes of a match.
    func whole(_ match: Range<Int>) -> [UInt8] { Array(text[match]) }

    /// What was found by a capture, the whole match where there is none.
    func value(of position: Int, _ match: Range<Int>) throws(ScriptError) -> ScriptValue {
        guard position < captures.count else {
            guard position == 0 else { throw run.failure("invalid capture index") }
            return .string(whole(match))
        }
        let capture = captures[position]
        if capture.isOpen { throw run.failure("unfinished capture") }
        guard let end = capture.end else { return .number(Double(capture.start + 1)) }
        return .string(Array(text[capture.start..<end]))
    }

    /// All that was found, as `match` gives it.
    func values(_ match: Range<Int>) throws(ScriptError) -> [ScriptValue] {
        var values: [ScriptValue] = []
        for position in 0..<max(1, captures.count) { values.append(try value(of: position, match)) }
        try run.spend(bytes: match.count)
        return values
    }

    // MARK: Matching

    /// Matches the pattern from `position` on at `start`; returns where the match ends.
    private mutating func match(_ start: Int, _ position: Int) throws(ScriptError) -> Int? {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.depthMax else { throw run.failure("pattern too complex") }
        var (start, position) = (start, position)
        while position < pattern.count {
            try run.spend()
            switch pattern[position] {
            case UInt8(ascii: "("):
                let isPosition = position + 1 < pattern.count && pattern[position + 1] == UInt8(ascii: ")")
                return try open(start, position + (isPosition ? 2 : 1), isPosition: isPosition)
            case UInt8(ascii: ")"): return try close(start, position + 1)
            case UInt8(ascii: "$") where position + 1 == pattern.count: return start == text.count ? start : nil
            case UInt8(ascii: "%") where position + 1 < pattern.count:
                switch pattern[position + 1] {
                case UInt8(ascii: "b"):
                    guard let end = try balanced(start, position + 2) else { return nil }
                    (start, position) = (end, position + 4)
                    continue
                case UInt8(ascii: "f"):
                    let end = try endOfClass(position + 2)
                    let before = start == 0 ? 0 : text[start - 1]
                    let next = start < text.count ? text[start] : 0
                    guard position + 2 < end, !isIn(before, position + 2, end), isIn(next, position + 2, end) else {
                        return nil
                    }
                    position = end
                    continue
                case UInt8(ascii: "0")...UInt8(ascii: "9"):
                    guard let end = try again(start, pattern[position + 1]) else { return nil }
                    (start, position) = (end, position + 2)
                    continue
                default: break
                }
            default: break
            }
            let end = try endOfClass(position)
            let isHere = start < text.count && isIn(text[start], position, end)
            switch end < pattern.count ? pattern[end] : 0 {
            case UInt8(ascii: "?"):
                if isHere, let found = try match(start + 1, end + 1) { return found }
                position = end + 1
            case UInt8(ascii: "*"): return try longest(start, position, end, least: 0)
            case UInt8(ascii: "+"): return isHere ? try longest(start, position, end, least: 1) : nil
            case UInt8(ascii: "-"): return try shortest(start, position, end)
            default:
                guard isHere else { return nil }
                (start, position) = (start + 1, end)
            }
        }
        return start
    }

    private mutating func longest(_ start: Int, _ position: Int, _ end: Int, least: Int) throws(ScriptError) -> Int? {
        var count = 0
        while start + count < text.count, isIn(text[start + count], position, end) { count += 1 }
        try run.spend(goingThrough: count)
        while count >= least {
            if let found = try match(start + count, end + 1) { return found }
            count -= 1
        }
        return nil
    }

    private mutating func shortest(_ start: Int, _ position: Int, _ end: Int) throws(ScriptError) -> Int? {
        var start = start
        while true {
            if let found = try match(start, end + 1) { return found }
            guard start < text.count, isIn(text[start], position, end) else { return nil }
            start += 1
        }
    }

    private mutating func open(_ start: Int, _ position: Int, isPosition: Bool) throws(ScriptError) -> Int? {
        guard captures.count < Self.capturesMax else { throw run.failure("too many captures") }
        captures.append(Capture(start: start, end: nil, isOpen: !isPosition))
        if let found = try match(start, position) { return found }
        captures.removeLast()
        return nil
    }

    private mutating func close(_ start: Int, _ position: Int) throws(ScriptError) -> Int? {
        guard let last = captures.lastIndex(where: \.isOpen) else { throw run.failure("invalid pattern capture") }
        captures[last].end = start
        captures[last].isOpen = false
        if let found = try match(start, position) { return found }
        captures[last].end = nil
        captures[last].isOpen = true
        return nil
    }

    /// `%bxy`: from an x to its y.
    private func balanced(_ start: Int, _ position: Int) throws(ScriptError) -> Int? {
        guard position + 1 < pattern.count else { throw run.failure("unbalanced pattern") }
        guard start < text.count, text[start] == pattern[position] else { return nil }
        var open = 1
        for index in (start + 1)..<max(start + 1, text.count) {
            if text[index] == pattern[position + 1] {
                open -= 1
                if open == 0 { return index + 1 }
            } else if text[index] == pattern[position] {
                open += 1
            }
        }
        try run.spend(goingThrough: text.count - start)
        return nil
    }

    /// `%1`: the same as a capture before.
    private func again(_ start: Int, _ digit: UInt8) throws(ScriptError) -> Int? {
        let position = Int(digit) - Int(UInt8(ascii: "1"))
        guard captures.indices.contains(position), !captures[position].isOpen, let end = captures[position].end else {
            throw run.failure("invalid capture index")
        }
        let found = text[captures[position].start..<end]
        try run.spend(goingThrough: found.count)
        return text[start...].starts(with: found) ? start + found.count : nil
    }

    // MARK: Classes

    /// Where the class at `position` ends.
    private func endOfClass(_ position: Int) throws(ScriptError) -> Int {
        guard position < pattern.count else { return position }
        if pattern[position] == UInt8(ascii: "%") {
            guard position + 1 < pattern.count else { throw run.failure("malformed pattern (ends with '%')") }
            return position + 2
        }
        guard pattern[position] == UInt8(ascii: "[") else { return position + 1 }
        var end = position + 1
        if end < pattern.count, pattern[end] == UInt8(ascii: "^") { end += 1 }
        // A bracket that comes first is one of the class.
        repeat {
            guard end < pattern.count else { throw run.failure("malformed pattern (missing ']')") }
            end += pattern[end] == UInt8(ascii: "%") ? 2 : 1
        } while end >= pattern.count || pattern[end] != UInt8(ascii: "]")
        return end + 1
    }

    private func isIn(_ byte: UInt8, _ position: Int, _ end: Int) -> Bool {
        switch pattern[position] {
        case UInt8(ascii: "."): return true
        case UInt8(ascii: "%"): return Self.isIn(byte, class: pattern[position + 1])
        case UInt8(ascii: "["): break
        default: return pattern[position] == byte
        }
        var index = position + 1
        let isNegated = pattern[index] == UInt8(ascii: "^")
        if isNegated { index += 1 }
        var isFound = false
        while index < end - 1 {
            if pattern[index] == UInt8(ascii: "%") {
                if Self.isIn(byte, class: pattern[index + 1]) { isFound = true }
                index += 2
            } else if index + 2 < end - 1, pattern[index + 1] == UInt8(ascii: "-") {
                if pattern[index] <= byte, byte <= pattern[index + 2] { isFound = true }
                index += 3
            } else {
                if pattern[index] == byte { isFound = true }
                index += 1
            }
        }
        return isFound != isNegated
    }

    /// Whether a byte is one of `%a`, `%d` and so on; a capital letter is all others.
    private static func isIn(_ byte: UInt8, class letter: UInt8) -> Bool {
        let isLower = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
        let isUpper = (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte)
        let isDigit = (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
        let isFound: Bool
        switch letter | 0x20 {
        case UInt8(ascii: "a"): isFound = isLower || isUpper
        case UInt8(ascii: "c"): isFound = byte < 0x20 || byte == 0x7f
        case UInt8(ascii: "d"): isFound = isDigit
        case UInt8(ascii: "l"): isFound = isLower
        case UInt8(ascii: "p"):
            isFound = byte > 0x20 && byte < 0x7f && !isLower && !isUpper && !isDigit
        case UInt8(ascii: "s"): isFound = isSpace(byte)
        case UInt8(ascii: "u"): isFound = isUpper
        case UInt8(ascii: "w"): isFound = isLower || isUpper || isDigit
        case UInt8(ascii: "x"): isFound = isDigit || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte | 0x20)
        case UInt8(ascii: "z"): isFound = byte == 0
        default: return letter == byte
        }
        return isFound != (letter & 0x20 == 0)
    }
}
