/// What a function of the host was called with, and the errors that it answers where that does not fit.
package struct ScriptArguments {
    /// The values, in their order.
    package let values: [ScriptValue]
    private let name: String
    /// Whether the first value stood before a colon, so that error messages do not count it.
    private let isMethodCall: Bool

    init(_ values: [ScriptValue], of name: String, isMethodCall: Bool) {
        self.values = values
        self.name = name
        self.isMethodCall = isMethodCall
    }

    /// How many there are.
    package var count: Int { values.count }

    /// The value at an index, counted from 0; `nil` behind the last.
    package subscript(_ index: Int) -> ScriptValue { index < values.count ? values[index] : .null }

    /// The error for an argument that does not fit.
    package func fault(_ index: Int, _ what: String, _ run: ScriptRun) -> ScriptError {
        let number = isMethodCall ? index : index + 1
        return run.failure(
            number == 0 ? "calling '\(name)' on bad self (\(what))" : "bad argument #\(number) to '\(name)' (\(what))"
        )
    }

    private func wrongType(_ index: Int, _ expected: String, _ run: ScriptRun) -> ScriptError {
        fault(index, "\(expected) expected, got \(index < values.count ? values[index].typeName : "no value")", run)
    }

    func any(_ index: Int, _ run: ScriptRun) throws(ScriptError) -> ScriptValue {
        guard index < values.count else { throw fault(index, "value expected", run) }
        return values[index]
    }

    func number(_ index: Int, _ run: ScriptRun, default fallback: Double? = nil) throws(ScriptError) -> Double {
        if let fallback, self[index].isNull { return fallback }
        guard let number = self[index].number else { throw wrongType(index, "number", run) }
        return number
    }

    /// A number without what stands behind its point; what is too great for 32 bits becomes the nearest that is not.
    func whole(_ index: Int, _ run: ScriptRun, default fallback: Int? = nil) throws(ScriptError) -> Int {
        let number = try number(index, run, default: fallback.map(Double.init))
        return number.isNaN ? 0 : Int(max(Double(Int32.min), min(Double(Int32.max), number.rounded(.towardZero))))
    }

    func bytes(_ index: Int, _ run: ScriptRun) throws(ScriptError) -> [UInt8] {
        guard let bytes = self[index].bytes else { throw wrongType(index, "string", run) }
        try run.spend(goingThrough: bytes.count)
        return bytes
    }

    func table(_ index: Int, _ run: ScriptRun) throws(ScriptError) -> ScriptTable {
        guard case .table(let table) = self[index] else { throw wrongType(index, "table", run) }
        return table
    }

    func function(_ index: Int, _ run: ScriptRun) throws(ScriptError) -> ScriptValue {
        guard case .function = self[index] else { throw wrongType(index, "function", run) }
        return self[index]
    }
}
