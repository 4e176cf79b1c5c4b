import KVAdminModel
import KVBase
package import KVJSON

extension JSONText {
    /// Writes a field whose value is a struct of KVAdminModel, or a list of them.
    package mutating func field(_ name: String, report: Any?) {
        key(name)
        if let report { write(report: report) } else { raw("null") }
    }

    mutating func write(report: Any) {
        switch report {
        case let text as String: string(text)
        case let flag as Bool: raw(flag.description)
        case let number as any BinaryInteger: raw(number.description)
        case let number as Double: raw(number.description)
        case let list as [Any]: array(list) { $0.write(report: $1) }
        case let map as [String: Any]:
            // Ids are sorted by number, and other keys alphabetically.
            let names = map.keys.ordered { (UInt64($0) ?? .max, $0) < (UInt64($1) ?? .max, $1) }
            write(report: ResponseFields(names.map { ($0, map[$0]) }))
        case let fields as ResponseFields:
            object { json in
                for (name, value) in fields.all { json.field(name, report: value) }
            }
        case let value as any Encodable: write(report: ResponseFields(of: value))
        default: preconditionFailure("\(type(of: report)) has no JSON form")
        }
    }
}
