import Testing

/// The expected values come from redis-server 7.4.1.
@Suite struct `the encodings of scripts` {
    private func hexadecimal(_ expression: String) -> String {
        result("return ((\(expression)):gsub('.', function(c) return ('%02x'):format(c:byte()) end))")
    }

    @Test(arguments: [
        ("cjson.new().encode(cjson.new().decode('[1,null]'))", "[1,null]"),
        ("cjson.encode({1, 'a/b\\n\\0', true, cjson.null, {}})", #"[1,"a\/b\n\u0000",true,null,{}]"#),
        ("cjson.encode({a = {[3] = 0.1}})", #"{"a":[null,null,0.1]}"#), ("cjson.encode(2 ^ 53)", "9.007199254741e+15"),
        ("cjson.encode({[1.5] = 1})", #"{"1.5":1}"#),
        ("cjson.encode_sparse_array(true), cjson.encode({[20] = 1})", #"true|{"20":1}"#),
        ("cjson.decode(' [1.5e3, false, [\"a\"]] ')", "{1500,false,{a}}"),
        (#"cjson.decode('{"k":"\\u00e9\\ud83d\\ude00"}').k"#, "é😀"), ("cjson.decode('null') == cjson.null", "true"),
        ("cmsgpack.unpack(cmsgpack.pack({1, {'a'}}, -2 ^ 40, 0.1, false))", "{1,{a}}|-1099511627776|0.1|false"),
        ("cmsgpack.unpack_one('\\1\\2\\3', 1)", "2|2"), ("cmsgpack.unpack_limit('\\1\\2\\3', 5, 1)", "-1|2|3"),
        ("cmsgpack.unpack_limit('\\1\\2\\3', 0)", "1|2|3"), ("cmsgpack.unpack_limit('\\1\\2\\3', 0, 1)", "1"),
        ("cjson.decode('[1]\\0\\0')", "{1}"),
        ("struct.unpack('>hBc0s', '\\255\\254\\2abc\\0')", "-2|ab|c|8"), ("struct.size('!4bi')", "8"),
        ("struct.unpack('<d', struct.pack('<d', 0.1))", "0.1|9"),
        ("bit.band(12, 10), bit.lshift(1, 31), bit.tohex(65535, -2 ^ 31)", "8|-2147483648|0000FFFF"),
    ]) func `values are encoded and decoded`(_ expression: String, _ expected: String) {
        #expect(result("return \(expression)") == expected)
    }

    @Test(arguments: [
        ("cmsgpack.pack(127, 128, -32, -33, 65536, -32769)", "7fcc80e0d0dfce00010000d2ffff7fff"),
        ("cmsgpack.pack(0.5, 0.1)", "ca3f000000cb3fb999999999999a"),
        ("cmsgpack.pack({}, {a = true}, {[2] = 'b'}, nil)", "9081a161c38102a162c0"),
        ("struct.pack('>I2<i3xsc2', 258, -2, 'a', 'bcd')", "0102feffff0061006263"),
    ]) func `packed values have the bytes of Redis`(_ expression: String, _ expected: String) {
        #expect(hexadecimal(expression) == expected)
    }

    @Test(arguments: [
        ("cjson.encode(0 / 0)", "Cannot serialise number: must not be NaN or Inf"),
        ("cjson.encode({[20] = 1})", "Cannot serialise table: excessively sparse array"),
        ("cjson.encode(type)", "Cannot serialise function: type not supported"),
        ("cjson.decode('[1,]')", "Expected value but found T_ARR_END at character 4"),
        ("cjson.decode('1\\0x')", "JSON parser does not support UTF-16 or UTF-32"),
        // Here kv differs from Redis, which ignores everything after the NUL byte.
        ("cjson.decode('[1]\\0x')", "Expected the end but found invalid token at character 5"),
        ("cjson.decode('')", "Expected value but found T_END at character 1"),
        ("cjson.decode('\"a')", "Expected value but found unexpected end of string at character 3"),
        ("cmsgpack.unpack('\\219\\255\\255\\255\\255')", "Missing bytes in input."),
        ("cmsgpack.unpack('\\193')", "Bad data format in input."),
        ("struct.unpack('i', 'abc')", "bad argument #2 to 'unpack' (data string too short)"),
        ("struct.unpack('bc0', '\\255')", "bad argument #2 to 'unpack' (data string too short)"),
    ]) func `bad input names its fault`(_ expression: String, _ reason: String) {
        #expect(result("return (\(expression))") == "error: user_script:1: \(reason)")
    }
}
