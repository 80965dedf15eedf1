import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

public class Meter {
    static final HttpClient CLIENT = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    /** The index of the node that gave the last final response. */
    static volatile int preferred;

    /** Retries a command until it gets a final response. After an IOException, the outcome is unknown. */
    static HttpResponse<String> send(List<String> nodes, String path, String key, String body)
            throws IOException, InterruptedException {
        // HttpClient sends letters such as an umlaut as "?", which would give two calls the same key.
        if (!key.matches("[!-~]+")) throw new IllegalArgumentException("the key must be visible ASCII: " + key);
        long start = System.nanoTime();
        Exception last = null;
        for (int node = preferred; System.nanoTime() - start < TimeUnit.MINUTES.toNanos(1); node++) {
            var request = HttpRequest.newBuilder(URI.create(nodes.get(node % nodes.size()) + path))
                    .header("Content-Type", "application/json")
                    .header("Idempotency-Key", key)
                    .POST(HttpRequest.BodyPublishers.ofString(body))
                    .build();
            long pauseMillis = 200;
            var pending = CLIENT.sendAsync(request, HttpResponse.BodyHandlers.ofString());
            try {
                // Unlike a request's own timeout, this one also covers reading the body.
                var response = pending.get(15, TimeUnit.SECONDS);
                int status = response.statusCode();
                if (status < 502 || status > 504) {
                    preferred = node % nodes.size();
                    return response;
                }
                last = new IOException("status " + status + ": " + response.body());
                String seconds = response.headers().firstValue("Retry-After").orElse("");
                if (seconds.matches("[1-9][0-9]?")) pauseMillis = 1000 * Long.parseLong(seconds);
            } catch (ExecutionException | TimeoutException failure) {
                last = failure;
            } finally {
                pending.cancel(true);
            }
            Thread.sleep(pauseMillis);
        }
        throw new IOException("the outcome of " + key + " is unknown", last);
    }

    public static void main(String[] args) throws Exception {
        String body = """
                {"kind": "counter", "commands": [
                  {"id": "rate:@zeta", "command": "add", "payload": {"by": 1, "max": 60, "expiresIn": 60}},
                  {"id": "traffic:@zeta:2026-12", "command": "add", "payload": {"by": 4500000000, "max": 5000000000}},
                  {"id": "bytes:@zeta:2026-12-31", "command": "add", "payload": {"by": 4500000000}}]}
                """;
        var response = send(List.of(args).subList(1, args.length), "/v1/atomic", args[0], body);
        switch (response.statusCode()) {
            case 200 -> System.out.println("counted: " + response.body());
            case 422 -> System.out.println("over a limit: " + response.body());
            default -> throw new IOException("status " + response.statusCode() + ": " + response.body());
        }
    }
}
