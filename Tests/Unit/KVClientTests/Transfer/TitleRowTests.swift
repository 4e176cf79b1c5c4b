import Testing

@testable import KVClient
@testable import KVTransfer

/// Tests files that start with title rows and are imported without a header.
struct TitleRowTests {
    private static func specification(for text: String) -> RecordSpecification {
        RecordSpecification(format: text.contains("\t") ? .tsv : .csv, keyColumns: [.number(1)], valueColumn: .whole)
    }

    private static let titled = [
        "Customers 2024,,,\n1,Ada,London,3\n", "Customers,,\nAda,London,3\n", "Customers 2024;;\r\n1;Ada;London\r\n",
        "\"Customers, 2024\",,\n1,Ada,London\n", "\"Customers\",\"\",\"\"\n\"1\",\"Ada\",\"London\"\n",
        "Customers 2024\t\t\n1\tAda\tLondon\n", ",Customers 2024,\n1,Ada,London\n", "Customers, , \n1, Ada, London\n",
        "Customers,,\nAs of May,,\n,,\n1,Ada,London\n", ",,\nCustomers,,\n1,Ada,London\n",
        "sep=;\nCustomers;;\n1;Ada;London\n", "Customers 2024,\nu1,Ada\n", "Customers,\n1,Ada\n",
        "Customers 2024\t\r\nu1\tAda\r\n", "Customers 2024\t\n1\tAda\n", "Customers\t\n\t\nEva\t3\n",
    ]

    @Test(arguments: titled)
    func `a padded title is refused before any record is read`(_ text: String) {
        var reader = RecordReader(Self.specification(for: text))
        reader.feed(bytes(text))
        reader.finish()
        #expect(throws: RecordError.self) { try reader.next() }
        #expect(reader.explanation?.contains("title") == true)
        #expect(reader.explanation?.contains("--no-title") == true)
        #expect(throws: RecordError.self) {
            try RecordReaderTests.read(bytes(text), Self.specification(for: text), pieces: 1)
        }
    }

    @Test(arguments: titled + ["Customers\n1;Ada\n", "Customers\n1\tAda\n"])
    func `an option reads the same row as a record`(_ text: String) throws {
        var specification = Self.specification(for: text)
        specification.refusesTitle = false
        let first = try #require(try RecordReaderTests.read(bytes(text), specification).first)
        #expect(String(decoding: first.value, as: UTF8.self).contains("Customers"))
    }

    @Test func `a title is also refused if the separator is given`() {
        let text = "Customers 2024;;\n1;Ada;3,5\n"
        var specification = Self.specification(for: text)
        specification.separator = UInt8(ascii: ";")
        #expect(throws: RecordError.self) { try RecordReaderTests.read(bytes(text), specification) }
    }

    @Test(arguments: [
        "a\t\nb\t2\n", "New York\t\nu1\t2\n", "a,\nb,2\n", "Ada,\nEva,2\n", "New York,\nParis,2\n",
        "1,,\n2,Ada,London\n", "SKU-9,,,\nSKU-10,a,b,c\n", "ada,,\neva,London,3\n", "Ada,,\nEva,,\n",
        "9f3a,,\nc07e,a,b\n",
    ])
    func `a first record with an empty value is read`(_ text: String) throws {
        for size in [1, Int.max] {
            #expect(try RecordReaderTests.read(bytes(text), Self.specification(for: text), pieces: size).count == 2)
        }
    }
}
