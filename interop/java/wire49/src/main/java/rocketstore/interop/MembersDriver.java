package rocketstore.interop;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * A producer and a consumer for a broker whose members fail. The arguments are the name server, the topic, the producer group
 * and the route interval in ms. Each line of input is a command:
 *
 * seen    lists the deliveries since the last call, as in WireDriver. Rows: queue, queue offset, body
 * BODY    sends once, in the way that the start of the body names. The answer is the queue and the queue offset, or an error
 */
public final class MembersDriver implements TransactionListener {
    private static final ConcurrentLinkedQueue<String> SEEN = new ConcurrentLinkedQueue<>();

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(System.err); // some clients print
        TransactionMQProducer producer = new TransactionMQProducer(args[2]);
        configure(producer, args);
        producer.setRetryTimesWhenSendFailed(0);
        producer.setTransactionListener(new MembersDriver());
        producer.start();
        while (!startConsumer(args)) {
            Thread.sleep(1000);
        }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            if (line.equals("seen")) {
                for (String row = SEEN.poll(); row != null; row = SEEN.poll()) {
                    out.println("| " + row);
                }
                out.println("ok");
            } else {
                out.println(send(producer, args[1], line));
            }
            out.flush();
        }
        System.exit(0);
    }

    private static void configure(ClientConfig client, String[] args) {
        client.setNamesrvAddr(args[0]);
        client.setInstanceName("members");
        client.setPollNameServerInterval(Integer.parseInt(args[3]));
        client.setHeartbeatBrokerInterval(Integer.parseInt(args[3]));
    }

    /** A new 5.3 consumer fails to start until it has probed the name servers. */
    private static boolean startConsumer(String[] args) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("CG_JAVA");
        configure(consumer, args);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(args[1], "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> SEEN.add(m.getQueueId() + " " + m.getQueueOffset() + " " + body(m)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        try {
            consumer.start();
            return true;
        } catch (IllegalStateException e) {
            consumer.shutdown();
            return false;
        }
    }

    private static String send(TransactionMQProducer producer, String topic, String body) {
        Message m = new Message(topic, body.getBytes(StandardCharsets.UTF_8));
        if (body.startsWith("delayed")) {
            m.setDelayTimeLevel(1);
        }
        try {
            SendResult r = body.startsWith("tx") ? producer.sendMessageInTransaction(m, null) : producer.send(m);
            if (r.getSendStatus() != SendStatus.SEND_OK) {
                return "error " + r.getSendStatus();
            }
            return r.getMessageQueue().getQueueId() + " " + r.getQueueOffset();
        } catch (Exception e) {
            return "error " + e.toString().replace('\n', ' ');
        }
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message m, Object unused) {
        return body(m).contains("checked") ? LocalTransactionState.UNKNOW : outcome(m);
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return outcome(m);
    }

    private static LocalTransactionState outcome(Message m) {
        return body(m).contains("rollback") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
    }

    private static String body(Message m) {
        return new String(m.getBody(), StandardCharsets.UTF_8);
    }
}
