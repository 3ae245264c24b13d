package example;

import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.IOException;
import java.net.Proxy;
import java.net.URI;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Gives each test three new nameserver nodes, numbered from 1. */
public final class NamesrvCluster implements BeforeEachCallback, AfterEachCallback {
    private Process process;
    private JSONObject cluster;

    @Override
    public void beforeEach(ExtensionContext context) throws IOException {
        String binary = System.getenv().getOrDefault("BIN", "raft-namesrv");
        process = new ProcessBuilder(binary, "dev", "--port", "0", "--temporary", "--json")
            .redirectError(ProcessBuilder.Redirect.INHERIT)
            .start();
        cluster = read();
    }

    @Override
    public void afterEach(ExtensionContext context) throws IOException, InterruptedException {
        if (process == null) {
            return;
        }
        process.outputWriter().close();
        if (!process.waitFor(30, TimeUnit.SECONDS)) {
            process.destroyForcibly();
        }
    }

    /** The address list for brokers and clients. */
    public String namesrvAddr() {
        return cluster.getString("namesrvAddr");
    }

    /** The leader as a running node knows it, or null during an election. */
    public Integer leaderSeenBy(int node) throws IOException {
        String address = cluster.getJSONArray("nodes").getJSONObject(node - 1).getString("httpAddress");
        var connection = URI.create("http://" + address + "/api/v1/status").toURL().openConnection(Proxy.NO_PROXY);
        connection.setReadTimeout(10_000);
        try (var body = connection.getInputStream()) {
            return JSON.parseObject(body.readAllBytes()).getInteger("leader");
        }
    }

    /** Runs {@code kill}, {@code start}, {@code pause} or {@code resume}, and waits for its effect. */
    public void run(String command, int node) throws IOException {
        process.outputWriter().append(command + " " + node + "\n").flush();
        JSONObject answer = read();
        if (!answer.getBooleanValue("ok")) {
            throw new IOException(answer.getString("error"));
        }
    }

    private JSONObject read() throws IOException {
        String line = process.inputReader().readLine();
        if (line == null) {
            throw new IOException("raft-namesrv has exited; see its output above");
        }
        return JSON.parseObject(line);
    }
}
