package interop;

import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.AllocateMessageQueueStrategy;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.consumer.RebalanceImpl;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.route.TopicRouteData;

/** New clients that know nothing yet, for a fixed number of messages. */
final class Exchange {
    /** How often a client asks for routes, so that a short test sees many look-ups. */
    private static final int POLL_INTERVAL_MS = 1000;
    /**
     * How often a client sends its subscriptions to the brokers. A broker gives no message to a consumer whose heartbeat
     * with the newest subscription has not arrived, and the first one is left out while another thread holds its lock.
     */
    private static final int HEARTBEAT_INTERVAL_MS = 1000;
    private static final int SEND_TIMEOUT_MS = 5000;
    private static final int STRICT_TIMEOUT_MS = 60_000;
    private static final int RECEIVE_TIMEOUT_S = 40;
    /**
     * A client that knows no route yet asks one nameserver of its list, a random one at first, and throws when that
     * one is down. Its next attempt goes to the next one.
     */
    private static final int ATTEMPTS = 12;

    private Exchange() {
    }

    static boolean produce(String nameservers, String topic, int count, PrintStream out) throws Exception {
        DefaultMQProducer producer = startProducer(nameservers);
        int failed = 0;
        try {
            for (int i = 0; i < count; i++) {
                if (!send(producer, message(topic, "java-" + i), out)) {
                    failed++;
                }
            }
        } finally {
            producer.shutdown();
        }
        out.println("sent " + (count - failed) + " failed " + failed);
        return failed == 0;
    }

    private static boolean send(DefaultMQProducer producer, Message message, PrintStream out) {
        for (int attempt = 1; attempt <= ATTEMPTS; attempt++) {
            try {
                producer.send(message);
                return true;
            } catch (Exception e) {
                out.println("send " + message.getKeys() + ", attempt " + attempt + ": " + e);
            }
        }
        return false;
    }

    static boolean consume(String nameservers, String topic, int count, String group, PrintStream out) throws Exception {
        Set<String> keys = ConcurrentHashMap.newKeySet();
        Map<MessageQueue, Integer> perQueue = new ConcurrentHashMap<>();
        CountDownLatch left = new CountDownLatch(count);
        DefaultMQPushConsumer consumer = startConsumer(nameservers, topic, group, message -> {
            if (keys.add(message.getMsgId())) {
                perQueue.merge(new MessageQueue(topic, message.getBrokerName(), message.getQueueId()), 1, Integer::sum);
                left.countDown();
            }
        });
        try {
            boolean all = left.await(RECEIVE_TIMEOUT_S, TimeUnit.SECONDS);
            out.println("received " + keys.size() + " of " + count);
            if (!all) {
                diagnose(consumer, topic, perQueue, out);
            }
            return all;
        } finally {
            consumer.shutdown();
        }
    }

    /** Prints the consumer's route, what arrived from each of its queues, and the group as the broker sees it. */
    @SuppressWarnings("deprecation") // The public API does not expose the rebalance state.
    private static void diagnose(DefaultMQPushConsumer consumer, String topic, Map<MessageQueue, Integer> perQueue,
        PrintStream out) {
        RebalanceImpl rebalance = consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl();
        MQClientInstance client = rebalance.getmQClientFactory();
        TopicRouteData route = client.getAnExistTopicRouteData(topic);
        out.println("route: " + (route == null ? "none" : route.getBrokerDatas()));
        for (MessageQueue queue : new TreeSet<>(rebalance.getTopicSubscribeInfoTable().getOrDefault(topic, Set.of()))) {
            out.printf("%s queue %d: %s, received %d%n", queue.getBrokerName(), queue.getQueueId(),
                rebalance.getProcessQueueTable().containsKey(queue) ? "assigned" : "not assigned",
                perQueue.getOrDefault(queue, 0));
        }
        out.println("this client: " + client.getClientId());
        List<String> members = client.findConsumerIdList(topic, consumer.getConsumerGroup());
        out.println("clients that the broker lists: " + (members == null ? "none, or the request failed" : members));
    }

    static DefaultMQProducer startProducer(String nameservers) throws MQClientException {
        DefaultMQProducer producer = newProducer(nameservers);
        producer.start();
        return producer;
    }

    /** Returns an unstarted producer that hides no failed send behind a retry, and waits for a slow machine instead. */
    static DefaultMQProducer newStrictProducer(String nameservers) {
        DefaultMQProducer producer = newProducer(nameservers);
        producer.setRetryTimesWhenSendFailed(0);
        producer.setSendMsgTimeout(STRICT_TIMEOUT_MS);
        // A heartbeat that times out closes the connection, which fails the send in flight.
        producer.setMqClientApiTimeout(STRICT_TIMEOUT_MS);
        return producer;
    }

    private static DefaultMQProducer newProducer(String nameservers) {
        DefaultMQProducer producer = new DefaultMQProducer("interop_producer", signer());
        producer.setNamesrvAddr(nameservers);
        producer.setInstanceName("producer-" + System.nanoTime());
        producer.setPollNameServerInterval(POLL_INTERVAL_MS);
        producer.setHeartbeatBrokerInterval(HEARTBEAT_INTERVAL_MS);
        producer.setSendMsgTimeout(SEND_TIMEOUT_MS);
        return producer;
    }

    /** Starts the only consumer of a group, in at most {@link #ATTEMPTS} attempts. */
    static DefaultMQPushConsumer startConsumer(String nameservers, String topic, String group, Consumer<MessageExt> each)
        throws MQClientException {
        // A consumer cannot start twice, and each new one would pick a nameserver at random. This producer keeps one
        // client instance alive, so that the attempts go through the list.
        DefaultMQProducer holder = startProducer(nameservers);
        try {
            for (int attempt = 1;; attempt++) {
                DefaultMQPushConsumer consumer = newConsumer(nameservers, topic, group, each);
                consumer.setInstanceName(holder.getInstanceName());
                try {
                    consumer.start();
                    return consumer;
                } catch (IllegalStateException e) {
                    consumer.shutdown();
                    if (attempt == ATTEMPTS) {
                        throw e;
                    }
                }
            }
        } finally {
            holder.shutdown();
        }
    }

    private static DefaultMQPushConsumer newConsumer(String nameservers, String topic, String group,
        Consumer<MessageExt> each) throws MQClientException {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer());
        consumer.setNamesrvAddr(nameservers);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAllocateMessageQueueStrategy(new AllQueues());
        consumer.setConsumeThreadMin(2);
        consumer.setConsumeThreadMax(2);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(each);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        return consumer;
    }

    /**
     * Assigns every queue of the route to a consumer that the broker lists, however many other entries the list has.
     *
     * <p>A broker lists one entry per connection, and keeps one for two minutes if it finishes a heartbeat after the
     * connection has closed. That happens when a client's start fails, and when a heartbeat exceeds the client's 3 s
     * timeout: the client reconnects and is listed twice. The default strategy leaves half of the queues to the stale entry.
     */
    private static final class AllQueues implements AllocateMessageQueueStrategy {
        @Override
        public List<MessageQueue> allocate(String group, String client, List<MessageQueue> queues, List<String> members) {
            return members.contains(client) ? queues : List.of();
        }

        @Override
        public String getName() {
            return "ALL";
        }
    }

    static Message message(String topic, String key) {
        return new Message(topic, "interop", key, key.getBytes(StandardCharsets.UTF_8));
    }

    /** Signs as the user "client" if the environment has its secret. */
    private static AclClientRPCHook signer() {
        String secret = System.getenv("CLIENT_SECRET");
        return secret == null ? null : new AclClientRPCHook(new SessionCredentials("client", secret));
    }
}
