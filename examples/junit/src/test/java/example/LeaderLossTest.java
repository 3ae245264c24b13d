package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

class LeaderLossTest {
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    @RegisterExtension
    final NamesrvCluster namesrv = new NamesrvCluster();

    private final DefaultMQProducer producer = new DefaultMQProducer("shop");
    private final DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("warehouse");
    private BrokerController broker;

    @Test
    void messageArrivesAfterTheLeaderIsKilled() throws Exception {
        namesrv.run("kill", await().atMost(PATIENCE).until(() -> namesrv.leaderSeenBy(1), Objects::nonNull));

        // A new topic has a route only if the other nodes elect a leader.
        broker.getTopicConfigManager().updateTopicConfig(new TopicConfig("orders", 1, 1));
        broker.registerBrokerAll(false, false, true);
        await().atMost(PATIENCE).ignoreExceptions().until(() -> !producer.fetchPublishMessageQueues("orders").isEmpty());

        var sent = producer.send(new Message("orders", "one pizza".getBytes(UTF_8)), PATIENCE.toMillis());
        assertEquals(SendStatus.SEND_OK, sent.getSendStatus());
        consumer.assign(List.of(sent.getMessageQueue()));
        assertEquals("one pizza", new String(consumer.poll(PATIENCE.toMillis()).get(0).getBody(), UTF_8));
    }

    @BeforeEach
    void start(@TempDir Path directory) throws Exception {
        var config = new BrokerConfig();
        config.setNamesrvAddr(namesrv.namesrvAddr());
        config.setBrokerIP1("127.0.0.1");
        config.setBrokerFastFailureEnable(false);
        var server = new NettyServerConfig();
        server.setBindAddress("127.0.0.1");
        server.setListenPort(0);
        var store = new MessageStoreConfig();
        store.setStorePathRootDir(directory.toString());
        store.setMappedFileSizeCommitLog(16 << 20);
        store.setHaListenPort(0);
        store.setTimerWheelEnable(false);
        broker = new BrokerController(config, server, new NettyClientConfig(), store);
        assertTrue(broker.initialize());
        broker.start();

        producer.setNamesrvAddr(namesrv.namesrvAddr());
        producer.start();
        consumer.setNamesrvAddr(namesrv.namesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.start();
    }

    @AfterEach
    void stop() {
        consumer.shutdown();
        producer.shutdown();
        if (broker != null) {
            broker.shutdown();
        }
    }
}
