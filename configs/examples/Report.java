import java.io.*;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;

/** Reports Java exceptions to error-aggregator. `Report.install("shop")` reports uncaught ones. Java 16 or later. */
class Report {
    static void install(String service) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> send(error, service));
    }

    static void send(Throwable error, String service) {
        error.printStackTrace();
        var trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        var line = "{\"message\":%s,\"service\":%s,\"stack_trace\":%s}\n".formatted(
            quote(error.getClass().getName()), quote(service), quote(trace.toString()));
        var path = System.getenv().getOrDefault("AGGREGATOR_SOCKET", "/run/error-aggregator/ingest.sock");
        try (var node = SocketChannel.open(UnixDomainSocketAddress.of(path))) {
            node.write(ByteBuffer.wrap(line.getBytes("UTF-8")));
            node.read(ByteBuffer.allocate(4096)); // the node has counted the error
        } catch (IOException noNodeRuns) { }
    }

    static String quote(String text) {
        text = text.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n").replace("\t", "\\t");
        return '"' + text.replaceAll("\\p{Cntrl}", " ") + '"';
    }
}
