/// A table: what stands at 1, 2, 3 … in a list, everything else by key, in the order in which it came.
///
/// Invariants: the list does not end with `nil`; what stands in it stands nowhere else; a field whose value is `nil` counts as absent
/// and stays until there is room to be made, so that a loop over the fields may remove them.
///
/// SENDABLE: it belongs to one run, which one thread at a time works on.
package final class ScriptTable: Hashable, @unchecked Sendable {
    /// What a script may do with a table.
    package enum Use {
        /// All that can be done with tables.
        case free
        /// Only read it.
        case reading
        /// Only read it, and only what is there: the table of all globals.
        case readingWhatIsThere
    }

    /// What comes behind a key.
    enum Next {
        case entry(ScriptValue, ScriptValue)
        case end
        case unknownKey
    }

    private struct Field {
        let key: ScriptValue
        var value: ScriptValue
    }

    /// What stands at 1, 2, 3 and so on.
    package private(set) var list: [ScriptValue]
    /// What scripts may do with it; the host may change it at any time.
    package var use = Use.free
    private var fields: [Field] = []
    private var fieldIndices: [ScriptValue: Int] = [:]
    private var vacant = 0

    /// A table with these values at 1, 2, 3 and so on.
    package init(_ list: [ScriptValue] = []) {
        self.list = list
        trim()
    }

    /// The value of a key; `nil` where it is absent.
    package subscript(_ key: ScriptValue) -> ScriptValue {
        if let index = Self.listIndex(key), index < list.count { return list[index] }
        return fieldIndices[key].map { fields[$0].value } ?? .null
    }

    /// The value of a key that is a word.
    package subscript(_ key: String) -> ScriptValue { self[.text(key)] }

    /// Sets a key; `nil` removes it.
    ///
    /// - Precondition: the key is neither `nil` nor NaN.
    package func set(_ key: ScriptValue, _ value: ScriptValue) {
        if let index = Self.listIndex(key), index < list.count {
            list[index] = value
            if value.isNull { trim() }
        } else if Self.listIndex(key) == list.count, !value.isNull {
            // It may have been there and have gone.
            if let index = fieldIndices[key] { replace(index, .null) }
            list.append(value)
            absorb()
        } else if let index = fieldIndices[key] {
            replace(index, value)
        } else if !value.isNull {
            if vacant > 16, vacant > fields.count / 2 { makeRoom() }
            fieldIndices[key] = fields.count
            fields.append(Field(key: key, value: value))
        }
    }

    /// Puts a value before what stands at `index`, counted from 0.
    ///
    /// - Precondition: the index is in the list or its end.
    func insert(_ value: ScriptValue, at index: Int) {
        list.insert(value, at: index)
        absorb()
        trim()
    }

    /// Takes out what stands at `index`, counted from 0.
    ///
    /// - Precondition: the index is in the list.
    func remove(at index: Int) -> ScriptValue {
        defer { trim() }
        return list.remove(at: index)
    }

    /// Puts other values in the place of the list.
    func replaceList(_ values: [ScriptValue]) {
        list = values
        trim()
    }

    /// All keys with their values, in the order of `next`.
    package var pairs: [(key: ScriptValue, value: ScriptValue)] {
        var found = list.enumerated().filter { !$0.element.isNull }.map {
            (ScriptValue.number(Double($0.offset + 1)), $0.element)
        }
        found += fields.filter { !$0.value.isNull }.map { ($0.key, $0.value) }
        return found
    }

    /// The entry behind a key, the first behind `nil`; `passed` grows by the indices of removed ones between them.
    func next(after key: ScriptValue, passing passed: inout Int) -> Next {
        var index = 0
        var field = 0
        if let found = Self.listIndex(key), found < list.count || fieldIndices[key] == nil {
            // What stood behind the list's end has just been removed: the fields are next.
            index = min(found + 1, list.count)
        } else if !key.isNull {
            guard let found = fieldIndices[key] else { return .unknownKey }
            index = list.count
            field = found + 1
        }
        while index < list.count {
            if !list[index].isNull { return .entry(.number(Double(index + 1)), list[index]) }
            index += 1
            passed += 1
        }
        while field < fields.count {
            if !fields[field].value.isNull { return .entry(fields[field].key, fields[field].value) }
            field += 1
            passed += 1
        }
        return .end
    }

    /// How many indices the fields take, those of removed ones included.
    var fieldCount: Int { fields.count }

    /// The greatest number among the keys; 0 where there is none.
    var greatestNumber: Double {
        fields.reduce(Double(list.count)) { greatest, field in
            if case .number(let number) = field.key, !field.value.isNull { max(greatest, number) } else { greatest }
        }
    }

    /// Forgets everything, so that tables that know each other go.
    func removeAll() {
        list = []
        fields = []
        fieldIndices = [:]
        vacant = 0
    }

    /// The index in a list, counted from 0, that a key stands for.
    private static func listIndex(_ key: ScriptValue) -> Int? {
        guard case .number(let number) = key, number >= 1, number <= 1e9 else { return nil }
        let whole = Int(number)
        return Double(whole) == number ? whole - 1 : nil
    }

    private func replace(_ index: Int, _ value: ScriptValue) {
        vacant += (value.isNull ? 1 : 0) - (fields[index].value.isNull ? 1 : 0)
        fields[index].value = value
    }

    private func trim() {
        while let last = list.last, last.isNull { list.removeLast() }
    }

    /// Takes fields into the list that follow it now.
    private func absorb() {
        while vacant < fields.count, let index = fieldIndices[.number(Double(list.count + 1))],
            !fields[index].value.isNull
        {
            list.append(fields[index].value)
            replace(index, .null)
        }
    }

    private func makeRoom() {
        fields.removeAll { $0.value.isNull }
        fieldIndices = [:]
        for (index, field) in fields.enumerated() { fieldIndices[field.key] = index }
        vacant = 0
    }

    /// Whether they are the same one.
    package static func == (one: ScriptTable, other: ScriptTable) -> Bool { one === other }

    /// Hashes which one it is.
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
