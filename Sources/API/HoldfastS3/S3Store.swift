import AsyncHTTPClient
import Crypto
import Foundation
import HoldfastArchive
import HoldfastOperations
import NIOCore
import NIOHTTP1

/// Objects below a prefix in an S3 bucket. It uses only `PutObject`, `GetObject`, `ListObjectsV2` and `DeleteObject`.
struct S3Store: ObjectStore {
    let address: String
    /// Empty, or with a slash at its end, so that `bank` does not list the objects of `bank-2`.
    private let root: String
    private let client: S3Client
    /// The most keys that one request lists.
    var pageLength = 1_000

    /// The most that S3 takes in one request.
    private static let objectBytesMax: Int64 = 5 << 30

    init(
        _ bucket: String, _ prefix: String, _ options: S3Options, environment: [String: String],
        patience: S3Client.Patience = S3Client.Patience()
    ) throws(OperationFailure) {
        address = "s3://" + bucket + (prefix.isEmpty ? "" : "/" + prefix)
        guard !prefix.split(separator: "/").contains(where: { $0 == "." || $0 == ".." }) else {
            throw .usage("\(address) has “.” or “..” in its prefix, which servers treat differently: leave them out")
        }
        root = prefix.isEmpty ? "" : prefix + "/"
        let environment = environment.filter { !$0.value.isEmpty }
        client = try S3Client(
            Bucket(bucket, options, environment: environment),
            CredentialSource(file: options.credentialsFile, environment: environment),
            authorities: environment["AWS_CA_BUNDLE"], patience)
    }

    func put(_ name: String, from file: String) async throws(OperationFailure) {
        try check(name: name)
        let upload = try await blocking { () throws(OperationFailure) in try Upload(file) }
        guard upload.bytes <= Self.objectBytesMax else {
            throw .cannotWrite(
                "\(name) has more than the 5 GiB that S3 takes at once, and was not stored in \(address).")
        }
        try await client.retrying(to: "write \(address)/\(name)") {
            // Finds an earlier attempt whose answer was lost, and guards objects on servers that ignore the condition.
            if try await has(name, as: upload) { return }
            do {
                _ = try await client.send(.PUT, root + name, headers: ["if-none-match": "*"], upload: upload).xml()
            } catch let refusal as Refusal where refusal.status == 412 {
                guard try await has(name, as: upload) else { throw refusal }
            } catch let refusal as Refusal where refusal.status == 501 {
                _ = try await client.send(.PUT, root + name, upload: upload).xml()
            }
        }
    }

    func get(_ name: String, to file: String) async throws(OperationFailure) -> Bool {
        try check(name: name)
        return try await client.retrying(to: "read \(address)/\(name)") {
            guard let body = try await body(of: name) else { return false }
            let target = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
            guard target >= 0 else { throw DurableFile.failed(file) }
            defer { close(target) }
            for try await part in body {
                try await blocking { () throws(OperationFailure) in
                    try DurableFile.fill(target, Array(buffer: part), file)
                }
            }
            return true
        }
    }

    func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject] {
        var query = ["list-type": "2", "prefix": root + prefix]
        query["start-after"] = after.map { root + $0 }
        var (objects, tokens) = ([StoredObject](), Set<String>())
        while objects.count < limit {
            query["max-keys"] = String(min(limit - objects.count, pageLength))
            let page = try await client.retrying(to: "list \(address)") {
                guard let page = ListPage(try await client.send(.GET, nil, query: query).xml()),
                    !tokens.contains(page.nextToken ?? "")
                else { throw MalformedList() }
                return page
            }
            // Keys that end with a slash stand for folders; consoles and some servers add them.
            for object in page.objects where !object.name.hasSuffix("/") {
                let name = String(decoding: object.name.utf8.dropFirst(root.utf8.count), as: UTF8.self)
                objects.append(StoredObject(name: name, bytes: object.bytes))
            }
            guard let token = page.nextToken else { break }
            tokens.insert(token)
            (query["continuation-token"], query["start-after"]) = (token, nil)
        }
        // Servers that keep folders list `a/b` before `a-b`.
        return Array(objects.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.prefix(max(limit, 0)))
    }

    func delete(_ name: String) async throws(OperationFailure) {
        try check(name: name)
        try await client.retrying(to: "delete \(address)/\(name)") {
            do { _ = try await client.send(.DELETE, root + name).xml() } catch let refusal as Refusal {
                guard refusal.code == "NoSuchKey" else { throw refusal }
            }
        }
    }

    /// Nil only if S3 says that the key is missing: a 404 may also come from a wrong bucket or server.
    private func body(of name: String) async throws -> HTTPClientResponse.Body? {
        do { return try await client.send(.GET, root + name) } catch let refusal as Refusal {
            guard refusal.code == "NoSuchKey" else { throw refusal }
            return nil
        }
    }

    /// Whether the object exists. Throws if it has other bytes than the upload.
    private func has(_ name: String, as upload: Upload) async throws -> Bool {
        guard let body = try await body(of: name) else { return false }
        var hasher = SHA256()
        for try await part in body { part.withUnsafeReadableBytes { hasher.update(bufferPointer: $0) } }
        guard Signature.hex(hasher.finalize()) == upload.hash else {
            throw OperationFailure.objectExists(name, in: address)
        }
        return true
    }
}
