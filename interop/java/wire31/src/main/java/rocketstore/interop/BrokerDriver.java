package rocketstore.interop;

import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import com.alibaba.rocketmq.client.consumer.DefaultMQPullConsumer;
import com.alibaba.rocketmq.client.consumer.DefaultMQPushConsumer;
import com.alibaba.rocketmq.client.consumer.PullResult;
import com.alibaba.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import com.alibaba.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import com.alibaba.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import com.alibaba.rocketmq.client.consumer.listener.MessageListenerOrderly;
import com.alibaba.rocketmq.client.producer.DefaultMQProducer;
import com.alibaba.rocketmq.client.producer.SendCallback;
import com.alibaba.rocketmq.client.producer.SendResult;
import com.alibaba.rocketmq.client.producer.SendStatus;
import com.alibaba.rocketmq.common.consumer.ConsumeFromWhere;
import com.alibaba.rocketmq.common.message.Message;
import com.alibaba.rocketmq.common.message.MessageExt;
import com.alibaba.rocketmq.common.message.MessageQueue;

/**
 * Uses a broker in every way that the client of its line has. The commands and answers are lines as in Commands.
 *
 * producer NAMESRV GROUP               starts the producer that send uses
 * send KIND TOPIC PREFIX COUNT SIZE    sends messages whose bodies are PREFIX0, PREFIX1, … and dots up to SIZE bytes; KIND is
 *                                      sync, async, oneway, batch or ordered. Rows: queue, queue offset, body
 * push NAME NAMESRV GROUP TOPIC TAGS KIND FROM
 *                                      starts a push consumer; KIND is cluster, orderly or broadcast, FROM first or last
 * seen NAME                            what it got so far. Rows: queue, queue offset, tags, keys, the property n, length, body
 * stop NAME                            stops it
 * pull NAMESRV GROUP TOPIC TAGS        reads all queues from their minimum with a pull consumer, and stores the offsets. Rows as of seen
 * queues NAMESRV GROUP TOPIC TIME      rows: queue, minimum, maximum, offset by time, stored offset
 */
public final class BrokerDriver {
    private static final Map<String, Running> CONSUMERS = new ConcurrentHashMap<>();
    private static DefaultMQProducer producer;

    private BrokerDriver() {
    }

    private static final class Running {
        DefaultMQPushConsumer consumer;
        final ConcurrentLinkedQueue<String> seen = new ConcurrentLinkedQueue<>();
    }

    public static void main(String[] args) throws Exception {
        Commands.serve(BrokerDriver::run);
    }

    private static List<String> run(String[] w) throws Exception {
        switch (w[0]) {
            case "producer":
                if (producer != null) {
                    producer.shutdown();
                }
                producer = new DefaultMQProducer(w[2]);
                producer.setNamesrvAddr(w[1]);
                producer.setInstanceName(w[2]);
                producer.setSendMsgTimeout(10_000);
                producer.setPollNameServerInteval(1000);
                producer.setHeartbeatBrokerInterval(1000);
                producer.start();
                return new ArrayList<>();
            case "send":
                return send(w[1], w[2], w[3], Integer.parseInt(w[4]), Integer.parseInt(w[5]));
            case "push":
                push(w);
                return new ArrayList<>();
            case "seen":
                return new ArrayList<>(CONSUMERS.get(w[1]).seen);
            case "stop":
                CONSUMERS.get(w[1]).consumer.shutdown();
                return new ArrayList<>();
            case "pull":
                return pull(w[1], w[2], w[3], w[4]);
            case "queues":
                return queues(w[1], w[2], w[3], Long.parseLong(w[4]));
            default:
                throw new IllegalArgumentException(w[0]);
        }
    }

    private static Message message(String topic, String prefix, int i, int size) {
        StringBuilder body = new StringBuilder(prefix + i);
        while (body.length() < size) {
            body.append('.');
        }
        Message m = new Message(topic, i % 2 == 0 ? "TagA" : "TagB", "key" + i, body.toString().getBytes(StandardCharsets.UTF_8));
        m.putUserProperty("n", "v" + i);
        return m;
    }

    private static List<String> send(String kind, String topic, String prefix, int count, int size) throws Exception {
        ConcurrentLinkedQueue<String> rows = new ConcurrentLinkedQueue<>();
        CountDownLatch all = new CountDownLatch(count);
        List<Message> batch = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            Message m = message(topic, prefix, i, size);
            String body = prefix + i;
            switch (kind) {
                case "sync":
                    rows.add(row(producer.send(m), body));
                    break;
                case "ordered":
                    rows.add(row(producer.send(m, (queues, message, key) -> queues.get((Integer) key % queues.size()), i), body));
                    break;
                case "oneway":
                    producer.sendOneway(m);
                    break;
                case "async":
                    producer.send(m, new SendCallback() {
                        @Override
                        public void onSuccess(SendResult result) {
                            rows.add(row(result, body));
                            all.countDown();
                        }

                        @Override
                        public void onException(Throwable e) {
                            rows.add("failed " + e);
                            all.countDown();
                        }
                    });
                    break;
                case "batch":
                    batch.add(m);
                    break;
                default:
                    throw new IllegalArgumentException(kind);
            }
        }
        if (kind.equals("batch")) {
            throw new IllegalArgumentException("3.1 has no batches");
        }
        if (kind.equals("async") && !all.await(60, TimeUnit.SECONDS)) {
            throw new IllegalStateException(all.getCount() + " callbacks are missing");
        }
        return new ArrayList<>(rows);
    }

    private static String row(SendResult r, String body) {
        if (r.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(r.toString());
        }
        return r.getMessageQueue().getQueueId() + " " + r.getQueueOffset() + " " + body;
    }

    private static String row(MessageExt m) {
        String body = new String(m.getBody(), StandardCharsets.UTF_8);
        int dots = body.indexOf('.');
        return m.getQueueId() + " " + m.getQueueOffset() + " " + m.getTags() + " " + m.getKeys().trim() + " " + m.getProperty("n") + " "
            + body.length() + " " + (dots < 0 ? body : body.substring(0, dots));
    }

    private static void push(String[] w) throws Exception {
        Running r = new Running();
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(w[3]);
        c.setNamesrvAddr(w[2]);
        c.setInstanceName(w[1]);
        c.setPollNameServerInteval(1000);
        c.setHeartbeatBrokerInterval(1000);
        c.setPersistConsumerOffsetInterval(1000);
        c.setConsumeFromWhere(w[7].equals("last") ? ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET : ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (w[6].equals("broadcast")) {
            broadcast(c);
        }
        c.subscribe(w[4], w[5].replace(",", " || "));
        if (w[6].equals("orderly")) {
            c.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                for (MessageExt m : messages) {
                    r.seen.add(row(m));
                }
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            c.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                for (MessageExt m : messages) {
                    r.seen.add(row(m));
                }
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        c.start();
        r.consumer = c;
        CONSUMERS.put(w[1], r);
    }

    /** The enum lies in another package in each line. */
    @SuppressWarnings({"unchecked", "rawtypes"})
    private static void broadcast(DefaultMQPushConsumer c) throws Exception {
        for (Method m : DefaultMQPushConsumer.class.getMethods()) {
            if (m.getName().equals("setMessageModel")) {
                m.invoke(c, Enum.valueOf((Class) m.getParameterTypes()[0], "BROADCASTING"));
            }
        }
    }

    private static DefaultMQPullConsumer puller(String namesrv, String group) throws Exception {
        DefaultMQPullConsumer c = new DefaultMQPullConsumer(group);
        c.setNamesrvAddr(namesrv);
        c.setInstanceName("pull" + System.nanoTime());
        c.setPollNameServerInteval(1000);
        c.start();
        return c;
    }

    private static List<String> pull(String namesrv, String group, String topic, String tags) throws Exception {
        List<String> rows = new ArrayList<>();
        DefaultMQPullConsumer c = puller(namesrv, group);
        try {
            for (MessageQueue q : c.fetchSubscribeMessageQueues(topic)) {
                long max = c.maxOffset(q);
                for (long at = c.minOffset(q); at < max;) {
                    PullResult result = c.pull(q, tags.replace(",", " || "), at, 7);
                    if (result.getMsgFoundList() != null) {
                        result.getMsgFoundList().forEach(m -> rows.add(row(m)));
                    }
                    at = result.getNextBeginOffset();
                }
                c.updateConsumeOffset(q, max);
            }
            c.getDefaultMQPullConsumerImpl().getOffsetStore().persistAll(c.fetchSubscribeMessageQueues(topic));
        } finally {
            c.shutdown();
        }
        return rows;
    }

    private static List<String> queues(String namesrv, String group, String topic, long time) throws Exception {
        List<String> rows = new ArrayList<>();
        DefaultMQPullConsumer c = puller(namesrv, group);
        try {
            for (MessageQueue q : c.fetchSubscribeMessageQueues(topic)) {
                rows.add(q.getQueueId() + " " + c.minOffset(q) + " " + c.maxOffset(q) + " " + c.searchOffset(q, time) + " "
                    + c.fetchConsumeOffset(q, true));
            }
        } finally {
            c.shutdown();
        }
        return rows;
    }
}
