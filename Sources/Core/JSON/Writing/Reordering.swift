extension JSONOutput {
    /// Puts the members written since the sorting began into the order of their bytes, and ends it.
    func sortMembers() {
        let base = Int(frames[top].sortedFrom)
        frames[top].sortedFrom = -1
        let stride = frames[top].kind == .array && frames[top].type is any PairEncoded.Type ? 2 : 1
        let starts = memberStarts[base...]
        var members: [SortedMember] = []
        members.reserveCapacity(starts.count / stride)
        for index in Swift.stride(from: starts.startIndex, to: starts.endIndex, by: stride) {
            // All but the last end before a comma.
            let next = index + stride
            let whole = starts[index]..<(next < starts.endIndex ? starts[next] - 1 : bytes.count)
            members.append(member(whole))
        }
        memberStarts.removeLast(memberStarts.count - base)
        guard let start = members.first?.whole.lowerBound, members.count > 1 else { return }
        members.sort { left, right in
            if left.prefix != right.prefix { return left.prefix < right.prefix }
            return bytes[left.key].lexicographicallyPrecedes(bytes[right.key])
        }
        if frames[top].kind == .object { checkSorted(members.map(\.key)) }
        var text: [UInt8] = []
        text.reserveCapacity(bytes.count - start)
        for member in members {
            if !text.isEmpty { text.append(ASCII.comma) }
            text.append(contentsOf: bytes[member.whole])
        }
        bytes.replaceSubrange(start..., with: text)
    }

    private func checkSorted(_ keys: [Range<Int>]) {
        for (left, right) in zip(keys, keys.dropFirst()) where bytes[left] == bytes[right] && failure == nil {
            let key = PathKey.shown(String(decoding: bytes[left], as: UTF8.self))
            failure = JSONError(
                .duplicateKey, "two keys of a dictionary are both written `\(key)`",
                path: PathKey.text(path(to: frames[top].start)))
        }
    }

    private struct SortedMember {
        /// The key's first eight bytes as a number, which mostly decides the order.
        var prefix: UInt64
        var key: Range<Int>
        var whole: Range<Int>
    }

    /// A string is sorted by its text without the quotes, as the quote is above the space in a longer one.
    private func member(_ whole: Range<Int>) -> SortedMember {
        var key = whole
        if bytes[whole.lowerBound] == ASCII.quote {
            var end = whole.lowerBound + 1
            while bytes[end] != ASCII.quote { end += bytes[end] == ASCII.backslash ? 2 : 1 }
            key = whole.lowerBound + 1..<end
        }
        var prefix: UInt64 = 0
        for position in key.lowerBound..<key.lowerBound + 8 {
            prefix = prefix << 8 | (position < key.upperBound ? UInt64(bytes[position]) : 0)
        }
        return SortedMember(prefix: prefix, key: key, whole: whole)
    }

    /// Sorts what the innermost frame gets from here on.
    func beginSorting() { frames[top].sortedFrom = Int32(memberStarts.count) }
}

/// A collection without a stable order that encodes itself as an array.
protocol Unordered {}
extension Set: Unordered {}
extension Dictionary: Unordered {}

/// Its keys and values alternate in the array.
protocol PairEncoded {}
extension Dictionary: PairEncoded {}

/// The internal key type with which a `Dictionary` encodes itself as an object. It identifies such objects without a
/// dynamic cast for every value.
let dictionaryKeyType: ObjectIdentifier? = {
    let probe = KeyTypeProbe()
    try? ["": 0].encode(to: probe)
    return probe.found
}()

/// An encoder that only records the key type.
private final class KeyTypeProbe: Encoder {
    var found: ObjectIdentifier?
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
        found = ObjectIdentifier(Key.self)
        // Not through `ValueEncoder.container`, which needs the constant that is computed here.
        let output = JSONOutput(reserving: 0)
        return KeyedEncodingContainer(
            ObjectWriter<Key>(output: output, position: output.push(.object), isSorted: false))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer { other.unkeyedContainer() }
    func singleValueContainer() -> any SingleValueEncodingContainer { other }

    private var other: ValueEncoder {
        let output = JSONOutput(reserving: 0)
        return ValueEncoder(output: output, position: output.push(.undecided))
    }
}

extension JSONOutput {
    /// Supports writing to a container that is no longer the innermost one: new text gathers at the end of the buffer,
    /// and is moved into place before anything else is written.
    ///
    /// Rare: a type must open two nested containers, or a `superEncoder`, and then return to the first. So it may be
    /// slow; the usual case costs nothing.
    struct Detachment {
        var frame: Int32
        /// Where the detached text starts.
        var start: Int
        /// The innermost open frame before.
        var top: Int
        /// The frame was empty, apart from the placeholder `{}`.
        var wasUndecided: Bool
    }

    /// Makes a frame the innermost one again, after it was closed or while another is detached.
    func detach(_ index: Int) {
        if let detachment {
            if isWithin(index, Int(detachment.frame)), frames[index].isOpen {
                while top != index { closeTop() }
                return
            }
            reattach()
        }
        if frames[index].isOpen {
            while top != index { closeTop() }
            return
        }
        let isUndecided = frames[index].kind == .undecided
        precondition(frames[index].kind != .scalar, "one encode(to:) writes a second value into one container")
        detachment = Detachment(frame: Int32(index), start: bytes.count, top: top, wasUndecided: isUndecided)
        // Replaces the comma between the old members and the new ones.
        if !isUndecided { bytes.append(ASCII.comma) }
        frames[index].isOpen = true
        top = index
    }

    /// Moves the detached text into its frame.
    func reattach() {
        guard let detached = detachment else { return }
        let index = Int(detached.frame)
        while top != index { closeTop() }
        if detached.wasUndecided {
            closeTop()
        } else {
            frames[index].isOpen = false
        }
        detachment = nil
        top = detached.top

        var text = Array(bytes[detached.start...])
        bytes.removeLast(text.count)
        var moved = detached.start
        let target: Range<Int>
        if detached.wasUndecided {
            target = frames[index].start..<frames[index].start + 2
        } else {
            let end = frames[index].end
            target = end..<end
            let isEmpty = bytes[end - 1] == ASCII.openBrace || bytes[end - 1] == ASCII.openBracket
            if isEmpty || text.count == 1 {
                text.removeFirst()
                moved += 1
            }
        }
        shift(frame: index, detached, from: moved, to: target, count: text.count)
        bytes.replaceSubrange(target, with: text)
    }

    /// Corrects the offsets of all frames for the move of `count` bytes at `moved` to `target`.
    private func shift(frame: Int, _ detached: Detachment, from moved: Int, to target: Range<Int>, count: Int) {
        let growth = count - target.count
        for other in frames.indices {
            if frames[other].start >= moved {
                // Within the detached text.
                frames[other].start += target.lowerBound - moved
                frames[other].end += target.lowerBound - moved
            } else if other == frame {
                if detached.wasUndecided {
                    frames[other].end += target.lowerBound - moved
                } else {
                    frames[other].end += growth
                }
            } else {
                if frames[other].start >= target.upperBound { frames[other].start += growth }
                if frames[other].end >= target.upperBound { frames[other].end += growth }
            }
        }
    }

    private func isWithin(_ index: Int, _ ancestor: Int) -> Bool {
        var index = index
        while index > ancestor { index = Int(frames[index].parent) }
        return index == ancestor
    }
}
