package interop;

import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * A producer and a consumer with default settings, which print what happens to each message, for pulses.py. It runs
 * with RocketMQ 4 and 5. Arguments: NAMESERVERS TOPIC sync|async|polling. The last one polls the routes every second.
 */
public final class Pulse {
    private static final long SEND_INTERVAL_MS = 50;
    private static final int START_ATTEMPTS = 3;
    private static final AtomicLong NEXT = new AtomicLong();

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        Consumer<ClientConfig> configure = client -> {
            client.setNamesrvAddr(args[0]);
            if (args[2].equals("polling")) {
                client.setPollNameServerInterval(1000);
            }
        };
        startConsumer(topic, configure);
        DefaultMQProducer producer = new DefaultMQProducer("from_" + topic);
        configure.accept(producer);
        producer.start();
        while (true) {
            send(producer, topic, args[2].equals("async"));
            Thread.sleep(SEND_INTERVAL_MS);
        }
    }

    /** A start fails for good if its first lookup takes 3 s, as it can while a busy machine loads the client's classes. */
    private static void startConsumer(String topic, Consumer<ClientConfig> configure) throws Exception {
        for (int attempt = 1;; attempt++) {
            DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("of_" + topic);
            configure.accept(consumer);
            // By default a new group starts at the end of a queue, and may miss the first messages.
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(message -> print("received", message.getKeys(), message.getQueueId()));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            try {
                consumer.start();
                return;
            } catch (IllegalStateException error) {
                if (attempt == START_ATTEMPTS) {
                    throw error;
                }
                System.out.println("starting again after " + error);
                consumer.shutdown();
            }
        }
    }

    private static void send(DefaultMQProducer producer, String topic, boolean isAsync) {
        String key = Long.toString(NEXT.getAndIncrement());
        Message message = new Message(topic, "", key, new byte[] {1});
        SendCallback report = new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                if (result.getSendStatus() == SendStatus.SEND_OK) {
                    print("sent", key, result.getOffsetMsgId());
                } else {
                    print("failed", key, result.getSendStatus());
                }
            }

            @Override
            public void onException(Throwable error) {
                print("failed", key, (error + " " + error.getCause()).replace('\n', ' '));
            }
        };
        try {
            if (isAsync) {
                producer.send(message, report);
            } else {
                report.onSuccess(producer.send(message));
            }
        } catch (Exception error) {
            report.onException(error);
        }
    }

    private static void print(String what, String key, Object detail) {
        System.out.println(what + " " + System.currentTimeMillis() + " " + key + " " + detail);
    }
}
