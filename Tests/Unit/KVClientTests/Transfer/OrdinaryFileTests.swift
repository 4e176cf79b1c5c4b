import Testing

@testable import KVClient
@testable import KVTransfer

/// Tests importing files that were written by hand, on Windows or by spreadsheets.
struct OrdinaryFileTests {
    private static let people: RecordSpecification = {
        let key = [Column.name("id")]
        return RecordSpecification(format: .csv, keyColumns: key, valueColumn: .whole, hasHeader: true)
    }()
    private static let names: RecordSpecification = {
        let key = [Column.name("id")]
        return RecordSpecification(format: .csv, keyColumns: key, valueColumn: .name("name"), hasHeader: true)
    }()
    private static let pairs = RecordSpecification(format: .tsv, keyColumns: [.number(1)])
    private static let csv = RecordSpecification(format: .csv, keyColumns: [.number(1)])
    private static let jsonl = RecordSpecification(format: .jsonl, keyColumns: [.name("key")])

    private static func shown(_ records: [Record]) -> [String] {
        records.map { String(decoding: $0.key, as: UTF8.self) + "=" + String(decoding: $0.value, as: UTF8.self) }
    }

    private static let table = "id,name,city\n1,Ada,London\n2,Müller,\"New York, NY\"\n"
    private static let rows = ["1=1,Ada,London", "2=2,Müller,\"New York, NY\""]

    @Test(arguments: [
        table,
        table.replacing("\n", with: "\r\n"), table.replacing("\n", with: "\r"),
        "id,name,city\r\n1,Ada,London\n2,Müller,\"New York, NY\"",
        "id;name;city\n1;Ada;London\n2;Müller;New York, NY\n",
        "id\tname\tcity\n1\tAda\tLondon\n2\tMüller\tNew York, NY\n",
        "id|name|city\n1|Ada|London\n2|Müller|New York, NY\n",
        "sep=;\r\nid;name;city\r\n1;Ada;London\r\n2;Müller;New York, NY\r\n", "\"sep=,\"\n" + table,
        "ID , Name,CITY\n1,Ada,London\n2,Müller,\"New York, NY\"\n",
        "id, name, city\n1, Ada, London\n2, Müller, \"New York, NY\"\n",
        "id,name,city\n1,Ada,London\n2,Müller, \"New York, NY\" \n",
        "\n,,\nid,name,city\n1,Ada,London\n,,\n   \n2,Müller,\"New York, NY\"\n,,\n,,\n",
        "id,name,city,\n1,Ada,London,\n2,Müller,\"New York, NY\",\n",
        "\"id\",\"name\",\"city\"\n\"1\",\"Ada\",\"London\"\n\"2\",\"Müller\",\"New York, NY\"\n", "\u{feff}" + table,
    ])
    func `one table gives the same records however it was saved`(_ text: String) throws {
        for size in [1, 7, Int.max] {
            let records = try RecordReaderTests.read(bytes(text), Self.people, pieces: size)
            #expect(Self.shown(records) == Self.rows, "in pieces of \(size)")
        }
    }

    @Test(arguments: [true, false], [true, false])
    func `UTF-16 is read in both byte orders, if a mark or the option names it`(
        _ isLittle: Bool,
        _ hasMark: Bool
    ) throws {
        let texts = [
            ("u1\tEva\r\nu2\tMüller 😀\r\n", ["u1=Eva", "u2=Müller 😀"]),
            ("1\t上海市\r\n2\t北京一\r\n3\t東京都\r\n", ["1=上海市", "2=北京一", "3=東京都"]),
        ]
        for (text, expected) in texts {
            let units = Array(((hasMark ? "\u{feff}" : "") + text).utf16)
            let file = units.flatMap { unit in
                isLittle ? [UInt8(unit & 0xff), UInt8(unit >> 8)] : [UInt8(unit >> 8), UInt8(unit & 0xff)]
            }
            var specification = Self.pairs
            if !hasMark { specification.encoding = isLittle ? .utf16LittleEndian : .utf16BigEndian }
            for size in [1, 5, 16, Int.max] {
                if !hasMark { #expect(explanation(file, Self.pairs, pieces: size).contains("--encoding utf-16le")) }
                let records = try RecordReaderTests.read(file, specification, pieces: size)
                #expect(Self.shown(records) == expected, "in pieces of \(size)")
            }
        }
    }

    @Test func `a whole record is CSV that reads back to the same columns`() throws {
        let text = "1,\"say \"\"hi\"\"\",\"two\nlines\",\"a, b\",plain\n"
        let whole = RecordSpecification(format: .csv, keyColumns: [.number(1)], valueColumn: .whole)
        let value = try #require(try RecordReaderTests.read(bytes(text), whole).first?.value)
        #expect(String(decoding: value, as: UTF8.self) + "\n" == text)
        for (column, expected) in [(2, "say \"hi\""), (3, "two\nlines"), (4, "a, b"), (5, "plain")] {
            let one = RecordSpecification(format: .csv, keyColumns: [.number(1)], valueColumn: .number(column))
            #expect(Self.shown(try RecordReaderTests.read(value, one)) == ["1=" + expected])
        }
    }

    @Test(arguments: [
        "[{\"key\":\"a\",\"value\":{\"x\":[1,2]}},{\"key\":\"b\",\"value\":\"c d\"}]",
        "[\n  {\n    \"key\": \"a\",\n    \"value\": {\n \"x\": [ 1, 2 ] }\n  },\n  {\"key\": \"b\", \"value\": \"c d\"}\n]\n",
        "{\n  \"key\": \"a\",\n  \"value\": {\"x\": [1, 2]}\n}\n{\n  \"key\": \"b\",\n  \"value\": \"c d\"\n}\n",
        "{\"key\":\"a\",\"value\":{\"x\":[1,2]}}\r{\"key\":\"b\",\"value\":\"c d\"}\r",
        "{\"Key\":\"a\",\"Value\":{\"x\":[1,2]}}\n  \n{\"KEY\":\"b\",\"value\":\"c d\"}",
    ])
    func `JSON objects are read from lines, arrays and over several lines`(_ text: String) throws {
        for size in [1, 7, Int.max] {
            let records = try RecordReaderTests.read(bytes(text), Self.jsonl, pieces: size)
            #expect(Self.shown(records) == ["a={\"x\":[1,2]}", "b=c d"], "in pieces of \(size)")
        }
    }

    private static let refused: [(RecordSpecification, String, String)] = [
        (people, "People 2024,,\n,,\nid,name,city\n1,Ada,London\n", "if it is a title"),
        (people, "People 2024\n\nid,name,city\n1,Ada,London\n", "one value, but the table has 3 columns"),
        (
            RecordSpecification(format: .csv, keyColumns: [.number(1)], valueColumn: .number(2), hasHeader: true),
            "People 2024,,\nid,name,city\n1,Ada,London\n", "only 1 of 3 columns have a name"
        ),
        (people, "id,height,weight\n-,cm,kg\n1,180,80\n", "row of units"),
        (people, "id,height,weight\n,cm,kg\n1,180,80\n", "row of units"),
        (people, "id,name\n1,Ada\n,Eva\n", "line 3: the key column is empty"),
        (people, "```csv\nid,name\n1,Ada\n```\n", "Markdown code fence"),
        (jsonl, "```json\n{\"key\":\"a\",\"value\":1}\n```\n", "Markdown code fence"),
        (names, "id,city\n1,London\n", "the header has no column 'name'; it has: id, city"),
        (names, "# from the shop\nid,name\n1,Ada\n", "--comment '#'"),
        (csv, "u1;3,5\nu2;4,5\n", "separated by ',' or ';'; choose one with --separator"),
        (pairs, "shop report\t\t\n\t\t\nu1\tEva\t3\n", "one value, but the table has 3 columns"),
        (pairs, "# from the shop\n# today\nu1\tEva\n", "--comment '#'"),
        (pairs, "u1\tEva\nu2\t\"two\nlines\"\n", "line 2: a quote opens a column"),
        (csv, "PK\u{3}\u{4}\n", "if it is a spreadsheet, save it as CSV"),
    ]

    @Test(arguments: refused)
    func `the error for an unreadable file names the cause`(
        _ specification: RecordSpecification,
        _ text: String,
        _ cause: String
    ) {
        for size in [1, Int.max] {
            #expect(explanation(bytes(text), specification, pieces: size).contains(cause), "in pieces of \(size)")
        }
    }

    /// The reader's explanation for the first record that it rejects.
    private func explanation(_ text: [UInt8], _ specification: RecordSpecification, pieces size: Int = .max) -> String {
        var reader = RecordReader(specification)
        var rest = text[...]
        do throws(RecordError) {
            repeat {
                reader.feed(Array(rest.prefix(size)))
                rest = rest.dropFirst(size)
                while try reader.next() != nil {}
            } while !rest.isEmpty
            reader.finish()
            while try reader.next() != nil {}
            return "all was read"
        } catch {
            return reader.explanation ?? "no explanation: \(error)"
        }
    }

    @Test func `text in another encoding is refused unless the encoding is given`() throws {
        let latin = bytes("id,name\n1,M") + [0xfc] + bytes("ller\n")
        #expect(explanation(latin, Self.names).contains("--encoding windows-1252"))
        var named = Self.names
        named.encoding = .windows1252
        #expect(explanation(latin + [0x81], named).contains("check the file and --encoding"))
        #expect(Self.shown(try RecordReaderTests.read(latin, named)) == ["1=Müller"])
        named.encoding = .bytes
        #expect(try RecordReaderTests.read(latin, named).first?.value == [0x4d, 0xfc] + bytes("ller"))
        // The file's last byte is the only invalid one.
        for size in [1, 8, 10, 15, Int.max] {
            let last = bytes("id,name\n1,Ada\n2,Caf") + [0xe9]
            #expect(explanation(last, Self.names, pieces: size).contains("line 3"), "in pieces of \(size)")
        }
        let tabs = bytes("M") + [0xfc] + bytes("ller\t1\n")
        #expect(explanation(tabs, Self.pairs).contains("--encoding windows-1252"))
    }

    @Test func `binary rows of TSV need the option`() throws {
        let binary = bytes("a\t1\nb\t") + [1, 0xff] + bytes("\n")
        #expect(explanation(binary, Self.pairs).contains("--encoding bytes"))
        var named = Self.pairs
        named.encoding = .bytes
        #expect(try RecordReaderTests.read(binary, named).map(\.value) == [bytes("1"), [1, 0xff]])
    }

    @Test(arguments: [
        (pairs, "a\t1\nb\t2\nc\t3"), (jsonl, "[{\"key\":\"a\",\"value\":1},\n{\"key\":\"b\",\"value\":2},\n{"),
    ])
    func `invalid text ends the records before its line`(_ specification: RecordSpecification, _ text: String) {
        var reader = RecordReader(specification)
        var records: [Record] = []
        #expect(throws: RecordError.badJSON(line: 3, what: "the text is not valid UTF-8")) {
            reader.feed(bytes(text) + [0xc3])
            while let record = try reader.next() { records.append(record) }
            reader.finish()
            while let record = try reader.next() { records.append(record) }
        }
        #expect(Self.shown(records) == ["a=1", "b=2"])
    }

    @Test func `empty rows of a TSV table with two columns are skipped`() throws {
        #expect(Self.shown(try RecordReaderTests.read(bytes("a\t1\n\t\nb\t2\n\t\n"), Self.pairs)) == ["a=1", "b=2"])
        #expect(Self.shown(try RecordReaderTests.read(bytes("\t\na\t1\n"), Self.pairs)) == ["=", "a=1"], "an export")
    }

    @Test func `an option names the separator if the file leaves it open`() throws {
        var semicolons = Self.csv
        semicolons.separator = UInt8(ascii: ";")
        #expect(Self.shown(try RecordReaderTests.read(bytes("u1;3,5\nu2;4,5\n"), semicolons)) == ["u1=3,5", "u2=4,5"])
        // The comma count differs between rows, so the semicolon must be the separator.
        #expect(Self.shown(try RecordReaderTests.read(bytes("u1;3,5\nu2;4\n"), Self.csv)) == ["u1=3,5", "u2=4"])
    }

    @Test func `quotes in TSV are text unless every column of the first record has them`() throws {
        #expect(Self.shown(try RecordReaderTests.read(bytes("a\t\"x\"\n"), Self.pairs)) == ["a=\"x\""])
        let wide = ([0xfeff] + Array("a\t\"x, y\"\r\n".utf16)).flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        #expect(Self.shown(try RecordReaderTests.read(wide, Self.pairs)) == ["a=x, y"], "as Excel saves Unicode text")
        let quoted = bytes("\"a\"\t\"x\ty\"\n\"b\"\t\"z\"\n")
        #expect(Self.shown(try RecordReaderTests.read(quoted, Self.pairs)) == ["a=x\ty", "b=z"])
    }

    @Test func `records longer than the detection sample are read`() throws {
        let long = String(repeating: "x, y ", count: 40_000)
        let array = bytes("[{\"key\":\"a\",\"value\":\"\(long)\"},{\"key\":\"b\",\"value\":1}]")
        let lines = bytes("{\"key\":\"a\",\"value\":\"\(long)\"}\n{\"key\":\"b\",\"value\":1}\n")
        let table = bytes("a;\"\(long)\"\nb;1\n")
        for (specification, file) in [(Self.jsonl, array), (Self.jsonl, lines), (Self.csv, table)] {
            let records = try RecordReaderTests.read(file, specification, pieces: 10_000)
            #expect(Self.shown(records) == ["a=" + long, "b=1"])
        }
    }

    @Test func `the first record of a pipe does not wait for the second`() throws {
        for (specification, text) in [
            (Self.pairs, "a\t1\n"), (Self.csv, "a,1\n"), (Self.jsonl, "{\"key\":1,\"value\":2}\n"),
        ] {
            var reader = RecordReader(specification)
            reader.feed(bytes(text))
            #expect(try reader.next() != nil, "\(specification.format)")
        }
    }

    @Test(
        arguments: [
            ("csv", "{\"", RecordFormat.csv), ("CSV", "", .csv), ("json", "x", .jsonl), ("tsv", "[{", .tsv),
            (nil, "{\"key\":1}", .jsonl), (nil, "\u{feff}[\n  {\n", .jsonl), ("txt", "a\tb\n", .tsv),
            ("log", "[info] x", .tsv),
        ] as [(String?, String, RecordFormat)]
    )
    func `a format follows from the name, else from how the file begins`(
        _ name: String?,
        _ head: String,
        _ expected: RecordFormat
    ) {
        #expect(RecordFormat.guess(fileExtension: name, head: bytes(head)) == expected)
    }
}
