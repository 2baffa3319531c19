package rocketstore.interop;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Timed sends, recalls and POP with a 5.x client. It calls them by reflection, because 4.9 compiles this folder too. The arguments
 * are the name server and the topic. Each line of input is a command, answered as in WireDriver:
 *
 * send BODY SETTER N   calls a setter of Message, such as setDelayTimeSec, and sends to queue 0. Rows: message id, recall handle
 * recall HANDLE        Rows: message id
 * pop GROUP            starts a consumer that lets the broker choose the request mode
 * seen                 Rows: the body of each message that was popped so far
 */
public final class TimerDriver {
    private static final ConcurrentLinkedQueue<String> SEEN = new ConcurrentLinkedQueue<>();

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(System.err); // some clients print
        DefaultMQProducer producer = new DefaultMQProducer("PG_TIMERS");
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(60_000);
        producer.start();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "send" -> {
                    Message m = new Message(args[1], words[1].getBytes(StandardCharsets.UTF_8));
                    Message.class.getMethod(words[2], long.class).invoke(m, Long.parseLong(words[3]));
                    SendResult result = producer.send(m, new MessageQueue(args[1], "broker-a", 0));
                    out.println("| " + result.getMsgId());
                    out.println("| " + SendResult.class.getMethod("getRecallHandle").invoke(result));
                }
                case "recall" -> out.println("| "
                    + DefaultMQProducer.class.getMethod("recallMessage", String.class, String.class).invoke(producer, args[1], words[1]));
                case "pop" -> pop(args[0], args[1], words[1]);
                case "seen" -> SEEN.forEach(body -> out.println("| " + body));
                default -> throw new IllegalArgumentException(line);
            }
            out.println("ok");
            out.flush();
        }
        System.exit(0);
    }

    private static void pop(String namesrv, String topic, String group) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.stream().filter(m -> m.getProperty("POP_CK") != null).forEach(m -> SEEN.add(new String(m.getBody(), StandardCharsets.UTF_8)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
