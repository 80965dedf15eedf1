/// An encoder of one value into an output. Two words, so that it needs no allocation.
struct ValueEncoder: Encoder {
    let output: JSONOutput
    let position: JSONOutput.Position

    var codingPath: [any CodingKey] { output.path(of: position) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
        output.begin(.object, at: position)
        let isSorted = ObjectIdentifier(Key.self) == dictionaryKeyType
        if isSorted { output.beginSorting() }
        return KeyedEncodingContainer(ObjectWriter<Key>(output: output, position: position, isSorted: isSorted))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        output.begin(.array, at: position)
        let isSorted = output.frames[Int(position.frame)].type is any Unordered.Type
        if isSorted { output.beginSorting() }
        return ArrayWriter(output: output, position: position, isSorted: isSorted)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }
}

extension ValueEncoder: SingleValueEncodingContainer {
    func encodeNil() {
        output.beginScalar(at: position)
        output.appendNull()
    }

    func encode(_ value: Bool) {
        output.beginScalar(at: position)
        output.append(value)
    }

    func encode(_ value: String) {
        output.beginScalar(at: position)
        output.append(value)
    }

    func encode(_ value: Double) throws { try attempt { try output.append(value) } }
    func encode(_ value: Float) throws { try attempt { try output.append(value) } }

    private func integer(_ value: some FixedWidthInteger) {
        output.beginScalar(at: position)
        output.append(value)
    }

    // One generic method satisfies the requirements for all integers, except those of 128 bits: their default
    // implementations, which throw, would be preferred to it.
    @inline(__always) func encode(_ value: some FixedWidthInteger & Encodable) { integer(value) }
    func encode(_ value: Int128) { integer(value) }
    func encode(_ value: UInt128) { integer(value) }

    func encode<Value: Encodable>(_ value: Value) throws { try attempt { try output.encode(value) } }

    /// Writes the value, or nothing if it fails: the type may then try another.
    private func attempt(_ write: () throws -> Void) throws {
        output.beginScalar(at: position)
        let savepoint = output.savepoint
        do {
            try write()
        } catch {
            output.rollBack(to: savepoint)
            output.frames[output.top].kind = .undecided
            throw error
        }
    }
}

/// Writes an object's members.
struct ObjectWriter<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let output: JSONOutput
    let position: JSONOutput.Position
    let isSorted: Bool

    var codingPath: [any CodingKey] { output.path(of: position) }

    private func begin(_ key: Key) { output.beginMember(key.stringValue, at: position, isSorted: isSorted) }

    /// Writes a member, or nothing if its value fails.
    private func attempt(_ key: Key, _ write: () throws -> Void) throws {
        output.enter(position)
        let savepoint = output.savepoint
        do {
            begin(key)
            try write()
        } catch {
            output.rollBack(to: savepoint)
            throw error
        }
    }

    /// Inlined, as the compiler does not specialize it for the integer while `Key` is open.
    @inline(__always)
    private func integer(_ value: some FixedWidthInteger, _ key: Key) {
        begin(key)
        output.append(value)
    }

    func encodeNil(forKey key: Key) {
        begin(key)
        output.appendNull()
    }

    func encode(_ value: Bool, forKey key: Key) {
        begin(key)
        output.append(value)
    }

    func encode(_ value: String, forKey key: Key) {
        begin(key)
        output.append(value)
    }

    func encode(_ value: Double, forKey key: Key) throws { try attempt(key) { try output.append(value) } }
    func encode(_ value: Float, forKey key: Key) throws { try attempt(key) { try output.append(value) } }
    @inline(__always) func encode(_ value: some FixedWidthInteger & Encodable, forKey key: Key) { integer(value, key) }
    func encode(_ value: Int128, forKey key: Key) { integer(value, key) }
    func encode(_ value: UInt128, forKey key: Key) { integer(value, key) }
    func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
        try attempt(key) { try output.encode(value) }
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy _: Nested.Type, forKey key: Key
    ) -> KeyedEncodingContainer<Nested> {
        begin(key)
        return KeyedEncodingContainer(
            ObjectWriter<Nested>(output: output, position: output.push(.object), isSorted: false))
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        begin(key)
        return ArrayWriter(output: output, position: output.push(.array), isSorted: false)
    }

    func superEncoder() -> any Encoder {
        output.beginMember(PathKey.superclass.stringValue, at: position, isSorted: isSorted)
        return ValueEncoder(output: output, position: output.push(.undecided))
    }

    func superEncoder(forKey key: Key) -> any Encoder {
        begin(key)
        return ValueEncoder(output: output, position: output.push(.undecided))
    }
}

/// Writes an array's elements one after another.
struct ArrayWriter: UnkeyedEncodingContainer {
    let output: JSONOutput
    let position: JSONOutput.Position
    let isSorted: Bool
    private(set) var count = 0

    var codingPath: [any CodingKey] { output.path(of: position) }

    private mutating func begin() {
        output.beginElement(at: position, isSorted: isSorted)
        count += 1
    }

    /// Writes an element, or nothing if it fails.
    private mutating func attempt(_ write: () throws -> Void) throws {
        output.enter(position)
        let savepoint = output.savepoint
        let before = count
        do {
            begin()
            try write()
        } catch {
            output.rollBack(to: savepoint)
            count = before
            throw error
        }
    }

    private mutating func integer(_ value: some FixedWidthInteger) {
        begin()
        output.append(value)
    }

    mutating func encodeNil() {
        begin()
        output.appendNull()
    }

    mutating func encode(_ value: Bool) {
        begin()
        output.append(value)
    }

    mutating func encode(_ value: String) {
        begin()
        output.append(value)
    }

    mutating func encode(_ value: Double) throws {
        let output = output
        try attempt { try output.append(value) }
    }

    mutating func encode(_ value: Float) throws {
        let output = output
        try attempt { try output.append(value) }
    }

    @inline(__always) mutating func encode(_ value: some FixedWidthInteger & Encodable) { integer(value) }
    mutating func encode(_ value: Int128) { integer(value) }
    mutating func encode(_ value: UInt128) { integer(value) }

    mutating func encode<Value: Encodable>(_ value: Value) throws {
        let output = output
        try attempt { try output.encode(value) }
    }

    mutating func nestedContainer<Nested: CodingKey>(keyedBy _: Nested.Type) -> KeyedEncodingContainer<Nested> {
        begin()
        return KeyedEncodingContainer(
            ObjectWriter<Nested>(output: output, position: output.push(.object), isSorted: false))
    }

    mutating func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        begin()
        return ArrayWriter(output: output, position: output.push(.array), isSorted: false)
    }

    mutating func superEncoder() -> any Encoder {
        begin()
        return ValueEncoder(output: output, position: output.push(.undecided))
    }
}
