package interop;

import java.lang.reflect.Method;
import java.util.Arrays;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/**
 * Clients with default settings, which print what happens to each message, for pauses.py. They start together, so they
 * poll their routes at about the same times. It runs with RocketMQ 4 and 5. Arguments: ROLE TOPIC=NAMESERVERS...
 * The role `clustering` has a producer and a consumer for each topic, and `broadcasting` only a consumer.
 */
public final class PauseClients {
    private static final long SEND_INTERVAL_MS = 100;

    public static void main(String[] args) throws Exception {
        boolean isBroadcasting = args[0].equals("broadcasting");
        for (String pair : Arrays.copyOfRange(args, 1, args.length)) {
            String[] parts = pair.split("=");
            consume(parts[0], parts[1], args[0], isBroadcasting);
            if (!isBroadcasting) {
                produce(parts[0], parts[1]);
            }
        }
    }

    private static void consume(String topic, String nameservers, String role, boolean isBroadcasting) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(role + "_" + topic);
        consumer.setInstanceName(role + "_" + topic);
        consumer.setNamesrvAddr(nameservers);
        if (isBroadcasting) {
            // The two releases have this enum in different packages.
            Class<?> model = DefaultMQPushConsumer.class.getMethod("getMessageModel").getReturnType();
            Method setter = DefaultMQPushConsumer.class.getMethod("setMessageModel", model);
            setter.invoke(consumer, model.getField("BROADCASTING").get(null));
        }
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> print("received", message.getKeys(), message.getQueueId()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    private static void produce(String topic, String nameservers) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("from_" + topic);
        producer.setInstanceName("from_" + topic);
        producer.setNamesrvAddr(nameservers);
        producer.start();
        new Thread(() -> {
            for (long number = 0; ; number++) {
                String key = topic + "/" + number;
                try {
                    Thread.sleep(SEND_INTERVAL_MS);
                    SendResult result = producer.send(new Message(topic, "", key, new byte[] {1}));
                    print("sent", key, result.getMessageQueue().getBrokerName());
                } catch (Exception error) {
                    print("failed", key, error.toString().replace('\n', ' '));
                }
            }
        }).start();
    }

    private static void print(String what, String key, Object detail) {
        System.out.println(what + " " + System.currentTimeMillis() + " " + key + " " + detail);
    }
}
