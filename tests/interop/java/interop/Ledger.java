package interop;

import java.io.PrintStream;
import java.util.Collections;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Sends messages while masters fail, and audits that the current master has all that were acknowledged. Unlike
 * {@link Traffic}, it tolerates failed sends, and it notices a message that is truncated after it was consumed.
 */
final class Ledger {
    private static final int SENDERS = 4;
    private static final long SEND_INTERVAL_MS = 25;
    private static final long TIMEOUT_S = 90;
    /** A master serves a message only after it has confirmed and indexed it, so the topic is read repeatedly. */
    private static final int AUDIT_READS = 20;
    private static final long AUDIT_INTERVAL_MS = 500;
    private static final int PULL_BATCH = 1000;
    private static final String COMMITTING_GROUP = "interop_committing";

    private final String nameservers;
    private final String topic;
    private final DefaultMQProducer producer;
    /** The offset id, which names the broker, by key. Messages leave this map when they are reported lost. */
    private final Map<String, String> acknowledged = new ConcurrentHashMap<>();
    private final AtomicLongArray countBySender = new AtomicLongArray(SENDERS);
    private final Semaphore permits = new Semaphore(SENDERS, true);
    private volatile String lastFailure = "none";
    private int lost;
    private long committed;

    Ledger(String nameservers, String topic) throws MQClientException {
        this.nameservers = nameservers;
        this.topic = topic;
        producer = Exchange.startProducer(nameservers);
        IntStream.range(0, SENDERS).forEach(sender -> new Thread(() -> sendForever(sender), "ledger").start());
    }

    /** Returns once no send is in flight. */
    void pause() {
        permits.acquireUninterruptibly(SENDERS);
    }

    void resume() {
        permits.release(SENDERS);
    }

    /** True once every sender has had {@code count} more messages acknowledged. */
    boolean awaitAcknowledged(int count, PrintStream out) throws InterruptedException {
        long[] before = IntStream.range(0, SENDERS).mapToLong(countBySender::get).toArray();
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        while (IntStream.range(0, SENDERS).anyMatch(sender -> countBySender.get(sender) < before[sender] + count)) {
            if (System.nanoTime() > deadline) {
                out.println("messages are not acknowledged; last failure: " + lastFailure);
                return false;
            }
            Thread.sleep(10);
        }
        return true;
    }

    /** Reads the whole topic and prints the totals since the start. */
    void audit(PrintStream out) throws Exception {
        Set<String> missing = new HashSet<>(acknowledged.keySet());
        int total = missing.size() + lost;
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S);
        for (int reads = 0; !missing.isEmpty() && reads < AUDIT_READS;) {
            try {
                removeStored(missing);
                reads++;
            } catch (Exception e) {
                if (System.nanoTime() > deadline) {
                    throw e;
                }
            }
            Thread.sleep(missing.isEmpty() ? 0 : AUDIT_INTERVAL_MS);
        }
        missing.stream().sorted().limit(5).forEach(key -> out.println("missing " + key + " at " + acknowledged.get(key)));
        missing.stream().mapToLong(key -> logOffset(acknowledged.get(key))).min()
            .ifPresent(offset -> out.println("lowest missing offset " + offset));
        acknowledged.keySet().removeAll(missing);
        lost += missing.size();
        out.println("acknowledged " + total + " lost " + lost);
    }

    /** An offset id ends with the message's position in the commit log, as 16 hexadecimal digits. */
    private static long logOffset(String offsetId) {
        return Long.parseLong(offsetId.substring(offsetId.length() - 16), 16);
    }

    /** Reads a message of the first queue, and commits that at the master. */
    @SuppressWarnings("deprecation")
    void commit() throws Exception {
        DefaultMQPullConsumer consumer = startConsumer(COMMITTING_GROUP);
        try {
            MessageQueue queue = Collections.min(consumer.fetchSubscribeMessageQueues(topic));
            committed = consumer.pull(queue, "*", 0, 1).getNextBeginOffset();
            consumer.getDefaultMQPullConsumerImpl().updateConsumeOffsetToBroker(queue, committed, false);
        } finally {
            consumer.shutdown();
        }
    }

    /** True if the current master knows that offset. */
    @SuppressWarnings("deprecation")
    boolean isCommitted(PrintStream out) throws Exception {
        DefaultMQPullConsumer consumer = startConsumer(COMMITTING_GROUP);
        try {
            long offset = consumer.fetchConsumeOffset(Collections.min(consumer.fetchSubscribeMessageQueues(topic)), true);
            out.println("committed " + committed + ", and the master has " + offset);
            return committed > 0 && offset == committed;
        } finally {
            consumer.shutdown();
        }
    }

    /** A new consumer cannot have a stale route. */
    @SuppressWarnings("deprecation") // Only this consumer tells when a queue has been read to its end.
    private DefaultMQPullConsumer startConsumer(String group) throws MQClientException {
        String secret = System.getenv("CLIENT_SECRET");
        AclClientRPCHook signer = secret == null ? null : new AclClientRPCHook(new SessionCredentials("client", secret));
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(group, signer);
        consumer.setNamesrvAddr(nameservers);
        consumer.setInstanceName(group + "-" + System.nanoTime());
        consumer.start();
        return consumer;
    }

    @SuppressWarnings("deprecation")
    private void removeStored(Set<String> keys) throws Exception {
        DefaultMQPullConsumer consumer = startConsumer("interop_audit");
        try {
            for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
                for (long offset = 0, end = consumer.maxOffset(queue); offset < end;) {
                    PullResult result = consumer.pull(queue, "*", offset, PULL_BATCH);
                    if (result.getPullStatus() != PullStatus.FOUND) {
                        break;
                    }
                    result.getMsgFoundList().forEach(message -> keys.remove(message.getKeys()));
                    offset = result.getNextBeginOffset();
                }
            }
        } finally {
            consumer.shutdown();
        }
    }

    private void sendForever(int sender) {
        for (long number = 0;; number++) {
            permits.acquireUninterruptibly();
            try {
                Thread.sleep(SEND_INTERVAL_MS);
                send(sender, sender + "-" + number);
            } catch (Exception e) {
                lastFailure = e.toString();
            } finally {
                permits.release();
            }
        }
    }

    private void send(int sender, String key) throws Exception {
        SendResult result = producer.send(Exchange.message(topic, key));
        if (result.getSendStatus() == SendStatus.SEND_OK) {
            acknowledged.put(key, result.getOffsetMsgId());
            countBySender.incrementAndGet(sender);
        } else {
            lastFailure = result.getSendStatus().toString();
        }
    }
}
