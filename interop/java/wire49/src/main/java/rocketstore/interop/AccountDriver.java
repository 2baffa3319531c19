package rocketstore.interop;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Does the work of an application with one account and a 5.x client. The arguments are the name server, the topic, the access key
 * and the secret key. The commands and answers are lines as in Commands.
 *
 * start                starts the producer
 * send                 sends the bodies plain, batch, delayed, committed and checked, each in that way
 * consume GROUP KIND   starts a consumer. KIND is push, orderly, lite, or assigned if the broker chooses its queues. The kinds push
 *                      and assigned fail once on each message, and answer requests.
 * seen GROUP           Rows: the bodies that the group has finished
 * request BODY         Row: the body of the reply
 * query KEY            Rows: the bodies of the messages with that key, which is also their body
 * stop                 stops all clients
 */
public final class AccountDriver {
    private final Map<String, Set<String>> seen = new ConcurrentHashMap<>();
    private final List<Runnable> stops = new ArrayList<>();
    private final String[] args;
    private final String namesrv;
    private final String topic;
    private RPCHook hook;
    private TransactionMQProducer producer;

    private AccountDriver(String[] args) {
        this.args = args;
        namesrv = args[0];
        topic = args[1];
    }

    public static void main(String[] args) throws Exception {
        Commands.serve(new AccountDriver(args)::run);
    }

    private void start() throws Exception {
        hook = BrokerDriver.signing(args[2], args[3]);
        producer = new TransactionMQProducer("PG", hook);
        configure(producer, "PG");
        producer.setSendMsgTimeout(60_000);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message m, Object outcome) {
                return (LocalTransactionState) outcome;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        stops.add(producer::shutdown);
    }

    private List<String> run(String[] w) throws Exception {
        switch (w[0]) {
            case "start" -> start();
            case "send" -> send();
            case "consume" -> consume(w[1], w[2]);
            case "stop" -> stops.forEach(Runnable::run);
            case "seen" -> {
                return new ArrayList<>(seen.get(w[1]));
            }
            case "request" -> {
                return List.of(bodyOf(producer.request(message(w[1]), 60_000)));
            }
            case "query" -> {
                return producer.queryMessage(topic, w[1], 32, 0, Long.MAX_VALUE).getMessageList().stream().map(AccountDriver::bodyOf).toList();
            }
            default -> throw new IllegalArgumentException(w[0]);
        }
        return List.of();
    }

    private void configure(ClientConfig client, String name) {
        client.setNamesrvAddr(namesrv);
        client.setInstanceName(name);
        client.setMqClientApiTimeout(20_000);
        client.setPollNameServerInterval(1000);
        client.setHeartbeatBrokerInterval(1000);
        client.setPersistConsumerOffsetInterval(1000);
    }

    private Message message(String body) {
        return new Message(topic, "TagA", body, body.getBytes(StandardCharsets.UTF_8));
    }

    private static String bodyOf(Message m) {
        return new String(m.getBody(), StandardCharsets.UTF_8);
    }

    private void send() throws Exception {
        producer.send(message("plain"));
        producer.send(List.of(message("batch")));
        Message delayed = message("delayed");
        delayed.setDelayTimeLevel(1);
        producer.send(delayed);
        producer.sendMessageInTransaction(message("committed"), LocalTransactionState.COMMIT_MESSAGE);
        producer.sendMessageInTransaction(message("checked"), LocalTransactionState.UNKNOW);
    }

    private void consume(String group, String kind) throws Exception {
        Set<String> finished = ConcurrentHashMap.newKeySet();
        seen.put(group, finished);
        if (kind.equals("lite")) {
            poll(group, finished);
            return;
        }
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(group, hook, new AllocateMessageQueueAveragely());
        configure(c, group);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        if (kind.equals("assigned")) { // by reflection, because 4.9 compiles this folder too
            DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(c, false);
        }
        if (kind.equals("orderly")) {
            c.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                finished.add(bodyOf(messages.get(0)));
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            c.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                context.setDelayLevelWhenNextConsume(1);
                return handle(messages.get(0), finished);
            });
        }
        c.start();
        stops.add(c::shutdown);
    }

    private ConsumeConcurrentlyStatus handle(MessageExt m, Set<String> finished) {
        if (m.getReconsumeTimes() == 0) {
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        }
        if (MessageUtil.getReplyToClient(m) != null) {
            try {
                producer.send(MessageUtil.createReplyMessage(m, ("re-" + bodyOf(m)).getBytes(StandardCharsets.UTF_8)));
            } catch (Exception e) {
                e.printStackTrace();
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
        }
        finished.add(bodyOf(m));
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    }

    private void poll(String group, Set<String> finished) throws Exception {
        DefaultLitePullConsumer c = new DefaultLitePullConsumer(group, hook);
        configure(c, group);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        c.start();
        new Thread(() -> {
            while (c.isRunning()) {
                c.poll(200).forEach(m -> finished.add(bodyOf(m)));
            }
        }).start();
        stops.add(c::shutdown);
    }
}
