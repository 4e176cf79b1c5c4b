import Testing

@testable import KVClient
@testable import KVTransfer

struct ImportedExpiryTests {
    private func read(_ members: String) throws -> Record? {
        var reader = RecordReader(RecordSpecification(format: .jsonl, keyColumns: [.name("key")]))
        reader.feed(bytes(#"{"key":"k",\#(members)}"#))
        reader.finish()
        return try reader.next()
    }

    @Test(arguments: [
        #""expiresAt":"1900000000000""#, #""expiresAt":1.9e12"#, #""ExpiresAt":1900000000000.0"#,
        #""expires_at":"2030-03-17T17:46:40Z""#, #""expiresAt":"2030-03-17T23:16:40.000999+05:30""#,
        #""expiresAt":"2030-03-17 09:46:40-08""#, #""expiresAt":"2030-03-17 17:46:40 UTC""#,
    ]) func `keys and fields take every spelling of a time`(member: String) throws {
        let record = try read(#""type":"hash","elements":[{"member":"f","value":"v",\#(member)}],\#(member)"#)
        #expect(record?.expiresAt == 1_900_000_000_000)
        #expect(record?.collection?.elements.first?.expiresAt == 1_900_000_000_000)
    }

    @Test(
        arguments: [
            ("null", 0), (#""2000-02-29T00:00:00.25Z""#, 951_782_400_250), (#""1970-01-01T00:00Z""#, 1),
        ] as [(String, UInt64)]
    )
    func `null, a leap day and the start of 1970 are understood`(time: String, expected: UInt64) throws {
        #expect(try read(#""value":"v","expiresAt":\#(time)"#)?.expiresAt == expected)
    }

    @Test(arguments: [
        "soon", "1900000000", "1900000000.5", "2030-03-17", "2030-03-17T17:46:40", "2100-02-29T00:00:00Z",
        "01/02/2030", "2030-03-17T17:46:40Zx", "nan", "1e30", "-0.5",
    ]) func `an unclear time stops the import`(time: String) {
        let error = #expect(throws: RecordError.self) { try read(#""value":"v","expiresAt":"\#(time)""#) }
        #expect(error?.description.contains("expiresAt '\(time)'") == true)
    }

    @Test func `no cut or changed byte of a date traps`() {
        let date = bytes("2030-12-31T23:59:59.123+05:30")
        for index in date.indices {
            for byte in bytes("09-:. Z") + [0, 0xff] {
                let head = Array(date[..<index]) + [byte]
                for text in [head, head + date[(index + 1)...]] {
                    _ = try? ExpiryMember.read(["expiresAt": .string(text)])
                }
            }
        }
    }

    @Test func `the expiry of a set's member is refused instead of dropped`() {
        #expect(throws: RecordError.self) { try read(#""type":"set","elements":[{"member":"m","expiresAt":5}]"#) }
    }

    @Test func `past and very distant times cause a warning`() {
        func warnings(_ times: UInt64...) -> [String]? {
            var warnings = ExpiryWarnings()
            let records = zip(UInt64(1)..., times).map {
                Record(ordinal: 0, line: $0, key: [], value: [], expiresAt: $1)
            }
            warnings.check(records, now: 5_000)
            return warnings.texts
        }
        #expect(warnings(0, 5_001) == nil)
        #expect(warnings(0, 3_600, 60)?.first?.hasPrefix("line 2 and 1 more: expiresAt has passed") == true)
        #expect(warnings(1_900_000_000_000_000)?.first?.hasPrefix("line 1: expiresAt is after the year") == true)
    }
}
