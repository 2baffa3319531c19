package rocketstore.interop;

import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import com.alibaba.rocketmq.client.consumer.DefaultMQPushConsumer;
import com.alibaba.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import com.alibaba.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import com.alibaba.rocketmq.client.producer.DefaultMQProducer;
import com.alibaba.rocketmq.client.producer.SendStatus;
import com.alibaba.rocketmq.common.consumer.ConsumeFromWhere;
import com.alibaba.rocketmq.common.message.Message;
import com.alibaba.rocketmq.common.message.MessageExt;

/**
 * Works with the real client of its line. Commands describes the form of commands and answers.
 *
 * producer NAMESRV GROUP         starts the producer that send uses
 * send TOPIC PREFIX COUNT        sends COUNT messages with the bodies PREFIX0, PREFIX1, …
 * consume NAMESRV GROUP TOPIC PREFIX COUNT SECONDS
 *                                consumes until COUNT different bodies with that prefix came
 */
public final class WireDriver {
    private static DefaultMQProducer producer;

    private WireDriver() {
    }

    public static void main(String[] args) throws Exception {
        Commands.serve(words -> Commands.rows(run(words)));
    }

    private static String run(String[] w) throws Exception {
        switch (w[0]) {
            case "producer":
                if (producer != null) {
                    producer.shutdown();
                }
                producer = new DefaultMQProducer(w[2]);
                producer.setNamesrvAddr(w[1]);
                producer.setPollNameServerInteval(1000);
                producer.start();
                return "";
            case "send":
                return send(w[1], w[2], Integer.parseInt(w[3]));
            case "consume":
                return consume(w[1], w[2], w[3], w[4], Integer.parseInt(w[5]), Integer.parseInt(w[6]));
            default:
                throw new IllegalArgumentException(w[0]);
        }
    }

    private static String send(String topic, String prefix, int count) throws Exception {
        for (int i = 0; i < count; i++) {
            Message m = new Message(topic, "TagA", "key" + i, (prefix + i).getBytes(StandardCharsets.UTF_8));
            SendStatus status = producer.send(m).getSendStatus();
            if (status != SendStatus.SEND_OK) {
                throw new IllegalStateException(status.toString());
            }
        }
        return "";
    }

    private static String consume(String namesrv, String group, String topic, String prefix, int count, int seconds) throws Exception {
        Set<String> seen = ConcurrentHashMap.newKeySet();
        CountDownLatch enough = new CountDownLatch(1);
        DefaultMQPushConsumer consumer = start(namesrv, group, topic, prefix, count, seen, enough);
        for (int i = 0; consumer == null && i < seconds; i++) {
            Thread.sleep(1000);
            consumer = start(namesrv, group, topic, prefix, count, seen, enough);
        }
        if (consumer == null) {
            throw new IllegalStateException("the consumer does not start");
        }
        enough.await(seconds, TimeUnit.SECONDS);
        consumer.shutdown();
        return String.join("\n", seen);
    }

    /** Starts a consumer. A new 5.3 consumer fails, and returns null, when the first name server that it tries is down. */
    private static DefaultMQPushConsumer start(String namesrv, String group, String topic, String prefix, int count, Set<String> seen,
            CountDownLatch enough) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setPollNameServerInteval(1000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "TagA");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (MessageExt m : messages) {
                String body = new String(m.getBody(), StandardCharsets.UTF_8);
                if (body.startsWith(prefix) && seen.add(body) && seen.size() >= count) {
                    enough.countDown();
                }
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        try {
            consumer.start();
        } catch (IllegalStateException e) {
            return null;
        }
        return consumer;
    }
}
