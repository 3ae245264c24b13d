package interop;

import java.io.PrintStream;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A producer and a consumer that go on while nameservers die around them. */
final class Traffic {
    private static final long SEND_INTERVAL_MS = 20;
    private static final long START_TIMEOUT_MS = 30_000;
    private static final long DRAIN_TIMEOUT_MS = 30_000;

    private final String nameservers;
    private final String topic;
    /** The consumer group and the prefix of the keys, so that nothing of an earlier attempt counts. */
    private final String name = "interop_traffic_" + Long.toUnsignedString(System.nanoTime());
    private final Set<String> sent = ConcurrentHashMap.newKeySet();
    private final Set<String> received = ConcurrentHashMap.newKeySet();
    private final ConcurrentLinkedQueue<String> failures = new ConcurrentLinkedQueue<>();
    private DefaultMQProducer producer;
    private DefaultMQPushConsumer consumer;
    private Thread sender;
    private volatile boolean stopping;

    Traffic(String nameservers, String topic) {
        this.nameservers = nameservers;
        this.topic = topic;
    }

    /** True once messages flow from end to end. Otherwise its clients are stopped, and a new instance can try again. */
    boolean start(PrintStream out) throws Exception {
        consumer = Exchange.startConsumer(nameservers, topic, name, message -> {
            if (message.getKeys().startsWith(name)) {
                received.add(message.getKeys());
            }
        });
        producer = Exchange.startProducer(nameservers);
        sender = new Thread(this::send, "traffic");
        sender.setDaemon(true);
        sender.start();
        boolean decided = await(START_TIMEOUT_MS, () -> !received.isEmpty() || !failures.isEmpty());
        boolean flowing = decided && failures.isEmpty();
        if (!flowing) {
            stopSending();
            shutDown();
        }
        report(out);
        return flowing;
    }

    /** True when no send failed and all that was acknowledged has arrived. */
    boolean stop(PrintStream out) throws Exception {
        stopSending();
        boolean complete = await(DRAIN_TIMEOUT_MS, () -> received.containsAll(sent));
        shutDown();
        report(out);
        return complete && failures.isEmpty() && !sent.isEmpty();
    }

    private void stopSending() throws InterruptedException {
        stopping = true;
        sender.join();
    }

    private void shutDown() {
        producer.shutdown();
        consumer.shutdown();
    }

    private void report(PrintStream out) {
        failures.stream().limit(5).forEach(out::println);
        out.println("sent " + sent.size() + " received " + received.size() + " failed " + failures.size());
    }

    private void send() {
        for (long number = 0; !stopping; number++) {
            String key = name + "-" + number;
            try {
                producer.send(Exchange.message(topic, key));
                sent.add(key);
                Thread.sleep(SEND_INTERVAL_MS);
            } catch (Exception e) {
                failures.add(key + ": " + e);
            }
        }
    }

    private interface Condition {
        boolean holds();
    }

    private static boolean await(long timeoutMs, Condition condition) throws InterruptedException {
        long deadline = System.nanoTime() + timeoutMs * 1_000_000;
        while (!condition.holds()) {
            if (System.nanoTime() > deadline) {
                return false;
            }
            Thread.sleep(50);
        }
        return true;
    }
}
