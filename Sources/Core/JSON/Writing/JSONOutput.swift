/// The text of one value while it is written: all containers of an encoding append to this buffer.
///
/// `Codable` allows a type to keep several nested containers and to write to them in turn. Only the innermost open one
/// is at the end of the buffer; for the others see `Detachment`.
final class JSONOutput {
    /// An open value: an array, an object, or one whose type has not written anything yet.
    struct Frame {
        enum Kind: UInt8 { case undecided, scalar, array, object }

        var kind: Kind
        /// False once its closing byte has been written, at `end`.
        var isOpen = true
        /// Its nesting depth, itself included.
        var depth: Int32
        var parent: Int32
        /// Distinguishes a frame from an earlier one at the same index.
        var serial: UInt32
        /// Where its text starts.
        var start: Int
        var end = 0
        /// The start in `memberStarts` of the members to sort; negative if none.
        var sortedFrom: Int32 = -1
        /// The type that is being encoded here.
        var type: (any Any.Type)?
    }

    // Unchecked for speed: an output belongs to one call of `JSON.encode`, and no method calls out while it accesses
    // one of these.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var bytes: [UInt8]
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var frames: [Frame] = []
    /// The innermost open frame; -1 before the first.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var top = -1
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var memberStarts: [Int] = []
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var detachment: Detachment?
    /// Set where nothing can be thrown; the next throwing call throws it.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var failure: JSONError?
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var excerpt: Excerpt?
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var serial: UInt32 = 0
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var calls = 0

    /// The most nested calls of `encode(to:)`: stops a type that encodes itself endlessly.
    private static let callsMax = 4 * JSON.documentDepthMax
    private let form: JSON.Form
    let depthMax: Int

    init(reserving capacity: Int, form: JSON.Form = .text, depthMax: Int = JSON.documentDepthMax) {
        self.form = form
        self.depthMax = depthMax
        bytes = []
        bytes.reserveCapacity(capacity)
        frames.reserveCapacity(4)
    }

    /// Writes the whole value, and hands over its bytes.
    @inline(__always)
    func finish(with value: some Encodable) throws(JSONError) -> [UInt8] {
        do {
            try encode(value)
            if let failure { throw failure }
        } catch {
            throw JSONError(encoding: error)
        }
        return take()
    }

    func take() -> [UInt8] {
        let taken = bytes
        bytes = []
        return taken
    }

    /// Where a container writes: a frame's index and serial.
    struct Position {
        var frame: Int32
        var serial: UInt32
    }

    /// Opens a frame at the end of the buffer, within the innermost open one.
    func push(_ kind: Frame.Kind, type: (any Any.Type)? = nil) -> Position {
        serial &+= 1
        let depth = top < 0 ? 0 : frames[top].depth
        frames.append(
            Frame(kind: .undecided, depth: depth, parent: Int32(top), serial: serial, start: bytes.count, type: type))
        top = frames.count - 1
        if kind != .undecided { open(kind) }
        return Position(frame: Int32(top), serial: serial)
    }

    /// Makes the innermost frame, undecided so far, an array or object.
    private func open(_ kind: Frame.Kind) {
        frames[top].kind = kind
        frames[top].depth += 1
        if frames[top].depth > depthMax, failure == nil { failure = tooDeep() }
        bytes.append(kind == .array ? ASCII.openBracket : ASCII.openBrace)
    }

    func tooDeep() -> JSONError {
        JSONError(.tooDeep, "more than \(depthMax) arrays and objects stand within one another", path: pathText())
    }

    /// Closes the innermost frame.
    func closeTop() {
        let index = top
        if frames[index].kind == .undecided {
            // A type that writes nothing becomes an empty object.
            bytes.append(ASCII.openBrace)
            bytes.append(ASCII.closeBrace)
        } else if frames[index].kind != .scalar {
            if frames[index].sortedFrom >= 0 { sortMembers() }
            frames[index].end = bytes.count
            bytes.append(frames[index].kind == .array ? ASCII.closeBracket : ASCII.closeBrace)
        }
        frames[index].isOpen = false
        top = Int(frames[index].parent)
    }

    /// Makes `position` the current frame.
    @inline(__always)
    func enter(_ position: Position) {
        let index = Int(position.frame)
        precondition(
            index < frames.count && frames[index].serial == position.serial,
            "a container is used after the encode(to:) that asked for it has returned")
        if top != index { reach(index) }
    }

    private func reach(_ index: Int) {
        if !frames[index].isOpen || detachment != nil { return detach(index) }
        while top != index { closeTop() }
    }

    /// A container for the value of `position`, which may have one already: a superclass and its subclass share theirs.
    func begin(_ kind: Frame.Kind, at position: Position) {
        enter(position)
        if frames[top].sortedFrom >= 0 { sortMembers() }
        if frames[top].kind == .undecided { return open(kind) }
        precondition(
            frames[top].kind == kind,
            "one encode(to:) asked for a container of \(kind) after one of \(frames[top].kind)")
    }

    /// Before a scalar that is the whole value of `position`.
    func beginScalar(at position: Position) {
        enter(position)
        precondition(frames[top].kind == .undecided, "one encode(to:) writes a second value into one container")
        frames[top].kind = .scalar
    }

    /// Before a member's value: comma, key, colon.
    @inline(__always)
    func beginMember(_ key: String, at position: Position, isSorted: Bool) {
        beginElement(at: position, isSorted: isSorted)
        append(key)
        bytes.append(ASCII.colon)
    }

    /// Before an element.
    @inline(__always)
    func beginElement(at position: Position, isSorted: Bool) {
        enter(position)
        separate()
        if isSorted { memberStarts.append(bytes.count) }
    }

    /// No comma is due only after an opening byte, or after a comma that a detachment wrote. A string cannot be
    /// mistaken for these, as it ends with a quote.
    @inline(__always)
    private func separate() {
        let last = bytes[bytes.count - 1]
        if last != ASCII.openBrace, last != ASCII.openBracket, last != ASCII.comma { bytes.append(ASCII.comma) }
    }

    /// What a failed `encode` may have changed, to be restored if the error is caught.
    struct Savepoint {
        var bytes: Int
        var frames: Int
        var memberStarts: Int
        var top: Int
        var detachment: Detachment?
    }

    var savepoint: Savepoint {
        Savepoint(
            bytes: bytes.count, frames: frames.count, memberStarts: memberStarts.count, top: top,
            detachment: detachment)
    }

    func rollBack(to savepoint: Savepoint) {
        bytes.removeLast(bytes.count - savepoint.bytes)
        frames.removeLast(frames.count - savepoint.frames)
        memberStarts.removeLast(memberStarts.count - savepoint.memberStarts)
        top = savepoint.top
        detachment = savepoint.detachment
    }

    /// Encodes `value` at the end of the buffer with the type's own `encode(to:)`, or by a shorter way for some types.
    func encode<Value: Encodable>(_ value: Value) throws {
        if hasBuiltInCoding(Value.self) || Value.self == JSONText.self, try appendBuiltIn(of: value) { return }
        if let failure { throw failure }
        guard calls < Self.callsMax else { throw tooDeep() }
        calls += 1
        defer { calls -= 1 }
        let outer = top
        let before = frames.count
        let outerDetachment = detachment
        detachment = nil
        let position = push(.undecided, type: Value.self)
        let encoder = ValueEncoder(output: self, position: position)
        let start = try excerpt?.encode(value, to: encoder, at: bytes.count)
        if start == nil { try value.encode(to: encoder) }
        if detachment != nil { reattach() }
        while top != outer { closeTop() }
        while frames.count > before { frames.removeLast() }
        detachment = outerDetachment
        if let start { excerpt?.ended(Value.self, from: start, in: bytes) }
        if let failure { throw failure }
    }

    /// - Returns: false if the value's `Codable` has to write it.
    @inline(never)
    private func appendBuiltIn<Value>(of value: Value) throws -> Bool {
        if ObjectIdentifier(Value.self) == byteArrayType, let value = value as? [UInt8] {
            append(value)
        } else if Value.self == JSONText.self, let value = value as? JSONText {
            try append(value)
        } else {
            guard form == .text, let text = (value as? any TextValue)?.jsonText else { return false }
            append(text)
        }
        return true
    }
}

extension JSONOutput {
    func appendNull() { bytes.appendJSON(word: "null") }
    func append(_ value: Bool) { bytes.appendJSON(value) }
    @inline(__always) func append(_ value: some FixedWidthInteger) { bytes.appendJSON(value) }
    func append(_ value: String) { bytes.appendJSON(value) }

    /// The shortest text that reads back as the same number.
    /// - Throws: `.notANumber`.
    func append<Value: BinaryFloatingPoint & LosslessStringConvertible>(_ value: Value) throws {
        guard value.isFinite else {
            let error = JSONError(.notANumber, "JSON has no number \(value)", path: pathText())
            throw EncodingError.invalidValue(
                value,
                EncodingError.Context(codingPath: path(), debugDescription: error.reason, underlyingError: error))
        }
        bytes.append(contentsOf: value.description.utf8)
    }

    func append(_ values: [UInt8]) {
        bytes.append(ASCII.openBracket)
        for (index, value) in values.enumerated() {
            if index > 0 { bytes.append(ASCII.comma) }
            bytes.appendJSON(magnitude: UInt64(value))
        }
        bytes.append(ASCII.closeBracket)
    }

    /// - Throws: `.tooDeep`.
    func append(_ text: JSONText) throws {
        if text.isDeeper(than: depthMax - (top < 0 ? 0 : Int(frames[top].depth))) { throw tooDeep() }
        bytes.append(contentsOf: text.bytes)
    }

    /// The steps from the root to the current position, derived from the text, so that no path is kept unless there is
    /// an error.
    func path() -> [PathKey] { path(to: bytes.count) }

    func pathText() -> String { PathKey.text(path()) }

    /// The steps from the root to the frame of `position`.
    func path(of position: Position) -> [PathKey] { path(to: frames[Int(position.frame)].start) }

    /// The steps from the root to what starts at `end`.
    func path(to end: Int) -> [PathKey] {
        var text = bytes[..<min(end, bytes.count)]
        if let detachment, end >= detachment.start {
            text = bytes[..<frames[Int(detachment.frame)].end] + bytes[detachment.start..<end]
        }
        var walk = OpenPath()
        for byte in text { walk.step(byte) }
        return walk.keys
    }
}

/// The open arrays and objects at the end of a text that is JSON up to there.
private struct OpenPath {
    private enum PathComponent {
        case element(Int)
        case member([UInt8]?)
    }

    private var steps: [PathComponent] = []
    private var string: [UInt8]?
    private var isEscaped = false

    mutating func step(_ byte: UInt8) {
        if string != nil {
            if byte == ASCII.quote, !isEscaped {
                end(string: string ?? [])
                string = nil
            } else {
                isEscaped = byte == ASCII.backslash && !isEscaped
                string?.append(byte)
            }
            return
        }
        switch byte {
        case ASCII.quote: string = []
        case ASCII.openBrace: steps.append(.member(nil))
        case ASCII.openBracket: steps.append(.element(0))
        case ASCII.closeBrace, ASCII.closeBracket: steps.removeLast()
        case ASCII.comma:
            switch steps.last {
            case .element(let index): steps[steps.count - 1] = .element(index + 1)
            case .member: steps[steps.count - 1] = .member(nil)
            case nil: break
            }
        default: break
        }
    }

    private mutating func end(string: [UInt8]) {
        if case .member(nil) = steps.last { steps[steps.count - 1] = .member(string) }
    }

    var keys: [PathKey] {
        steps.compactMap { step in
            switch step {
            case .element(let index): PathKey(intValue: index)
            case .member(let key):
                key.map { PathKey(stringValue: String(decoding: unescaped($0, 0..<$0.count), as: UTF8.self)) }
            }
        }
    }
}
