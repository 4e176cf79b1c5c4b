import KVBase

/// The definition of one configuration key.
///
/// Parsing, variables, flags, `--print-config` and the reference file are all derived from it.
struct Setting: Sendable {
    /// The behaviour if the key is not set.
    enum Fallback: Sendable, Equatable {
        /// The default value is parsed from this text.
        case text(String)
        /// The field stays nil; the string documents the resulting behaviour.
        case none(String)
        /// The key must be set; the reference file shows `example` as its value.
        case required(example: String)
    }

    /// The setting's full name: its nested keys joined by dots, such as `logging.level`.
    let path: String
    let kind: SettingKind
    let fallback: Fallback
    /// The setting's description, in one or more full sentences.
    let documentation: String
    /// Stores a value; returns false if it has the wrong kind, which is a bug in `Schema`.
    let store: @Sendable (inout NodeConfiguration, SettingValue) -> Bool

    /// The environment variable that overrides this setting.
    var variable: String { Schema.variablePrefix + path.uppercased().split(separator: ".").joined(separator: "_") }
}

typealias Field<Value> = WritableKeyPath<NodeConfiguration, Value> & Sendable

extension Setting {
    static func flag(_ path: String, _ field: any Field<Bool>, _ fallback: String, _ documentation: String) -> Setting {
        Setting(path: path, kind: .flag, fallback: .text(fallback), documentation: documentation) {
            guard case .flag(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func count(
        _ path: String,
        _ field: any Field<Int>,
        _ fallback: String,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .count(range), fallback: .text(fallback), documentation: documentation) {
            guard case .count(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func bytes(
        _ path: String,
        _ field: any Field<Int>,
        _ fallback: String,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .bytes(range), fallback: .text(fallback), documentation: documentation) {
            guard case .bytes(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func optionalBytes(
        _ path: String,
        _ field: any Field<Int?>,
        _ fallback: String,
        _ range: ClosedRange<Int>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .bytes(range), fallback: .none(fallback), documentation: documentation) {
            guard case .bytes(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func duration(
        _ path: String,
        _ field: any Field<Duration>,
        _ fallback: String,
        _ range: ClosedRange<Duration>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .duration(range), fallback: .text(fallback), documentation: documentation) {
            guard case .duration(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func text(
        _ path: String,
        _ field: any Field<String>,
        _ fallback: Fallback,
        bytesMax: Int,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .text(bytesMax: bytesMax), fallback: fallback, documentation: documentation) {
            guard case .text(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func optionalText(
        _ path: String,
        _ field: any Field<String?>,
        _ fallback: Fallback,
        bytesMax: Int,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .text(bytesMax: bytesMax), fallback: fallback, documentation: documentation) {
            guard case .text(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func choice<Choice: RawRepresentable & CaseIterable & Sendable>(
        _ path: String,
        _ field: any Field<Choice>,
        _ fallback: Choice,
        _ documentation: String
    ) -> Setting where Choice.RawValue == String {
        let names = Choice.allCases.map(\.rawValue)
        return Setting(
            path: path,
            kind: .choice(names),
            fallback: .text(fallback.rawValue),
            documentation: documentation
        ) {
            guard case .text(let name) = $1, let value = Choice(rawValue: name) else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func address(
        _ path: String,
        _ field: any Field<HostPort>,
        _ fallback: String,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .address, fallback: .text(fallback), documentation: documentation) {
            guard case .address(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func optionalAddress(
        _ path: String,
        _ field: any Field<HostPort?>,
        _ fallback: String,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .address, fallback: .none(fallback), documentation: documentation) {
            guard case .address(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }

    static func nodeID(_ path: String, _ field: any Field<NodeID>, example: String, _ documentation: String) -> Setting
    {
        Setting(
            path: path,
            kind: .count(1...Int.max),
            fallback: .required(example: example),
            documentation: documentation
        ) {
            guard case .count(let value) = $1, value >= 1 else { return false }
            $0[keyPath: field] = NodeID(UInt64(value))
            return true
        }
    }

    static func members(
        _ path: String,
        _ field: any Field<[Member]>,
        _ fallback: String,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, kind: .members, fallback: .none(fallback), documentation: documentation) {
            guard case .members(let value) = $1 else { return false }
            $0[keyPath: field] = value
            return true
        }
    }
}
