package interop;

import java.io.PrintStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.rocketmq.client.common.ClientErrorCode;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;

/** One producer that sends continuously while no consumer runs, and records which broker stored each message. */
final class Backlog {
    private static final long SEND_INTERVAL_MS = 40;
    private static final long TIMEOUT_S = 100;
    /** Several rounds over all queues, which also span more than one poll of the route. */
    private static final int WINDOW = 40;

    private final String nameservers;
    private final String topic;
    private final DefaultMQProducer producer;
    private final Thread sender = new Thread(this::send, "backlog");
    /** The broker of each acknowledged message. The index is the message's key. */
    private final List<String> brokers = new ArrayList<>();
    private final ConcurrentLinkedQueue<String> failures = new ConcurrentLinkedQueue<>();
    private volatile boolean stopping;

    Backlog(String nameservers, String topic) throws Exception {
        this.nameservers = nameservers;
        this.topic = topic;
        producer = Exchange.newStrictProducer(nameservers);
        producer.start();
        sender.setDaemon(true);
        sender.start();
    }

    /** True once a window of new messages has gone to exactly these brokers, provided that no send has ever failed. */
    boolean awaitBrokers(Set<String> expected, PrintStream out) throws InterruptedException {
        int before = acknowledged().size();
        boolean reached = await(() -> {
            List<String> all = acknowledged();
            int start = all.size() - WINDOW;
            return !failures.isEmpty() || start >= before && Set.copyOf(all.subList(start, all.size())).equals(expected);
        });
        report(out);
        return reached && failures.isEmpty();
    }

    /** Prints the number of messages that a broker has acknowledged. */
    void count(String broker, PrintStream out) {
        out.println(acknowledged().stream().filter(broker::equals).count());
    }

    /** True if a new consumer receives every message acknowledged so far, from the broker that acknowledged it. */
    boolean consume(String group, PrintStream out) throws Exception {
        List<String> expected = acknowledged();
        Map<Integer, String> received = new ConcurrentHashMap<>();
        DefaultMQPushConsumer consumer = Exchange.startConsumer(nameservers, topic, group,
            message -> received.put(Integer.valueOf(message.getKeys()), message.getBrokerName()));
        try {
            await(() -> missing(expected, received).isEmpty());
        } finally {
            consumer.shutdown();
        }
        Set<Integer> missing = missing(expected, received);
        out.println("expected " + countByBroker(expected) + ", missing " + missing);
        return !expected.isEmpty() && missing.isEmpty();
    }

    /** True if no send has failed. */
    boolean stop(PrintStream out) throws InterruptedException {
        stopping = true;
        sender.join();
        producer.shutdown();
        report(out);
        return failures.isEmpty();
    }

    private void send() {
        while (!stopping) {
            try {
                Thread.sleep(SEND_INTERVAL_MS);
                SendResult result = producer.send(Exchange.message(topic, String.valueOf(acknowledged().size())));
                if (result.getSendStatus() == SendStatus.SEND_OK) {
                    acknowledge(result.getMessageQueue().getBrokerName());
                } else {
                    failures.add(result.getSendStatus().toString());
                }
            } catch (Exception e) {
                if (!isWaitingForFirstRoute(e)) {
                    failures.add(e.toString());
                }
            }
        }
    }

    /** On a busy machine the first lookup can time out on a lock inside the client. */
    private boolean isWaitingForFirstRoute(Exception e) {
        return acknowledged().isEmpty() && e instanceof MQClientException
            && ((MQClientException) e).getResponseCode() == ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION;
    }

    private synchronized void acknowledge(String broker) {
        brokers.add(broker);
    }

    private synchronized List<String> acknowledged() {
        return List.copyOf(brokers);
    }

    private void report(PrintStream out) {
        failures.stream().limit(5).forEach(out::println);
        out.println("acknowledged " + countByBroker(acknowledged()) + ", failed " + failures.size());
    }

    private static Map<String, Integer> countByBroker(List<String> brokers) {
        Map<String, Integer> counts = new TreeMap<>();
        brokers.forEach(broker -> counts.merge(broker, 1, Integer::sum));
        return counts;
    }

    private static Set<Integer> missing(List<String> expected, Map<Integer, String> received) {
        Set<Integer> keys = new TreeSet<>();
        for (int key = 0; key < expected.size(); key++) {
            if (!expected.get(key).equals(received.get(key))) {
                keys.add(key);
            }
        }
        return keys;
    }

    private static boolean await(BooleanSupplier condition) throws InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                return false;
            }
            Thread.sleep(50);
        }
        return true;
    }
}
