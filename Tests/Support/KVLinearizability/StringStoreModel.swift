/// Models one key of a store that supports get, put and append; the key's initial value is the empty string.
package struct StringStoreModel: SequentialModel {
    package enum Call: Hashable, Sendable {
        case get
        case put(String)
        case append(String)
    }

    package enum Result: Hashable, Sendable {
        /// A get's answer.
        case value(String)
        /// The put or append took effect.
        case done
    }

    package let initial = ""

    package init() {}

    package func isRead(_ call: Call, _ result: Result) -> Bool { call == .get }

    /// The string after `call`.
    package func step(_ state: String, _ call: Call, _ result: Result?) -> String? {
        switch (call, result) {
        case (.get, .value(let value)): value == state ? state : nil
        case (.get, nil): state
        case (.put(let value), .done), (.put(let value), nil): value
        case (.append(let suffix), .done), (.append(let suffix), nil): state + suffix
        case (.get, _), (.put, _), (.append, _): nil
        }
    }
}
