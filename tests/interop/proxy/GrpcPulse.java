import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Like interop.Pulse, through the Proxy. A receipt does not say which broker has the message. Arguments: PROXY TOPIC. */
public final class GrpcPulse {
    private static final long SEND_INTERVAL_MS = 100;

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        ClientServiceProvider clients = ClientServiceProvider.loadService();
        ClientConfiguration proxy = ClientConfiguration.newBuilder()
            .setEndpoints(args[0]).enableSsl(false).setRequestTimeout(Duration.ofSeconds(30)).build();
        Producer producer = clients.newProducerBuilder().setClientConfiguration(proxy).setTopics(topic).build();
        SimpleConsumer consumer = clients.newSimpleConsumerBuilder().setClientConfiguration(proxy).setConsumerGroup("of_" + topic)
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build();
        // Each call asks one broker, and waits if that has nothing.
        for (int thread = 0; thread < 4; thread++) {
            new Thread(() -> receiveForever(consumer)).start();
        }
        for (long number = 0;; number++) {
            String key = Long.toString(number);
            try {
                var message = clients.newMessageBuilder().setTopic(topic).setKeys(key).setBody(new byte[] {1}).build();
                print("sent", key, producer.send(message).getMessageId());
            } catch (Exception error) {
                print("failed", key, error);
            }
            Thread.sleep(SEND_INTERVAL_MS);
        }
    }

    private static void receiveForever(SimpleConsumer consumer) {
        while (true) {
            try {
                Thread.sleep(SEND_INTERVAL_MS);
                for (MessageView message : consumer.receive(32, Duration.ofSeconds(10))) {
                    print("received", message.getKeys().iterator().next(), message.getMessageId());
                    consumer.ack(message);
                }
            } catch (Exception error) {
                System.out.println(error);
            }
        }
    }

    private static void print(String what, String key, Object detail) {
        System.out.println(what + " " + System.currentTimeMillis() + " " + key + " " + detail);
    }
}
