import Foundation
import HoldfastArchive

/// The little XML that S3's answers need. Foundation's parser would add libxml2 to every program.
struct XMLText {
    let text: Substring

    /// The content of each element of this name. Such elements must not be nested.
    func elements(_ name: String) -> [XMLText] {
        var found = [XMLText]()
        var rest = text
        while let start = rest.range(of: "<\(name)>", options: .literal),
            let end = rest[start.upperBound...].range(of: "</\(name)>", options: .literal)
        {
            found.append(XMLText(text: text[start.upperBound..<end.lowerBound]))
            rest = text[end.upperBound...]
        }
        return found
    }

    /// The text of the first element of this name, with references such as `&amp;` resolved.
    subscript(name: String) -> String? {
        guard let raw = elements(name).first?.text else { return nil }
        let parts = raw.split(separator: "&", omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(String(parts[0])) { text, part in
            guard let end = part.firstIndex(of: ";"), let character = Self.character(named: part[..<end]) else {
                return text + "&" + part
            }
            return text + String(character) + part[end...].dropFirst()
        }
    }

    private static func character(named name: Substring) -> Unicode.Scalar? {
        if name.hasPrefix("#x") { return UInt32(name.dropFirst(2), radix: 16).flatMap(Unicode.Scalar.init) }
        if name.hasPrefix("#") { return UInt32(name.dropFirst()).flatMap(Unicode.Scalar.init) }
        return ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"][name]
    }
}

/// An answer to `ListObjectsV2`.
struct ListPage {
    /// By their whole keys.
    var objects: [StoredObject] = []
    /// Nil on the last page.
    var nextToken: String?

    /// Nil unless the answer is complete, as a list that lacks objects would make an archive look shorter.
    init?(_ answer: XMLText) {
        guard answer.text.range(of: "</ListBucketResult>", options: .backwards) != nil else { return nil }
        for entry in answer.elements("Contents") {
            guard let key = entry["Key"], let bytes = entry["Size"].flatMap({ Int64($0) }) else { return nil }
            objects.append(StoredObject(name: key, bytes: bytes, tag: entry["ETag"] ?? ""))
        }
        guard answer["IsTruncated"] == "true" else { return }
        guard let token = answer["NextContinuationToken"], !token.isEmpty else { return nil }
        nextToken = token
    }
}
