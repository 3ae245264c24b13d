package interop;

import java.io.PrintStream;
import java.util.Set;
import java.util.TreeSet;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.utils.NetworkUtil;

/** Shows which brokers a new producer reaches, for each way to choose a queue. */
final class Probe {
    /** At least one message for each queue of a topic. */
    private static final int MESSAGES = 16;

    private Probe() {
    }

    /**
     * Prints the addresses in the offset ids, which are those that the brokers registered. Stops at a failed send.
     *
     * @param mode {@code default}, {@code selector}, {@code vip}, or the name of the broker whose first queue is used
     */
    static boolean send(String nameservers, String topic, String mode, PrintStream out) throws Exception {
        DefaultMQProducer producer = Exchange.newStrictProducer(nameservers);
        producer.setVipChannelEnabled(mode.equals("vip"));
        producer.start();
        Set<String> addresses = new TreeSet<>();
        try {
            for (int number = 0; number < MESSAGES; number++) {
                String id = send(producer, Exchange.message(topic, "probe-" + number), mode, number).getOffsetMsgId();
                addresses.add(NetworkUtil.socketAddress2String(MessageDecoder.decodeMessageId(id).getAddress()));
            }
        } catch (MQClientException e) {
            // Only the cause names the address that could not be reached.
            out.println(e + "\ncaused by " + e.getCause());
            return false;
        } finally {
            producer.shutdown();
        }
        out.println("stored at " + String.join(" ", addresses));
        return true;
    }

    private static SendResult send(DefaultMQProducer producer, Message message, String mode, int number) throws Exception {
        switch (mode) {
            case "default":
            case "vip":
                return producer.send(message);
            case "selector":
                return producer.send(message, (queues, unused, argument) -> queues.get(number % queues.size()), null);
            default:
                return producer.send(message, new MessageQueue(message.getTopic(), mode, 0));
        }
    }
}
