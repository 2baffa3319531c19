package rocketstore.interop;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.rocketmq.broker.filter.MessageEvaluationContext;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.filter.SqlFilter;
import org.apache.rocketmq.filter.expression.Expression;

/**
 * Runs RocketMQ's SQL92 filters. It answers like WireDriver, with one row. PROPERTIES and FILTER are URL-encoded.
 *
 * message PROPERTIES               adds a message for decide
 * decide FILTER                    one digit for each message, 1 if a broker delivers it; an error if the filter is invalid
 * push NAMESRV GROUP TOPIC FILTER  starts a push consumer
 * next                             waits for the next body that a consumer gets
 */
public final class SelectorDriver {
    private static final List<MessageEvaluationContext> MESSAGES = new ArrayList<>();
    private static final BlockingQueue<String> BODIES = new LinkedBlockingQueue<>();

    private SelectorDriver() {
    }

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(System.err); // some clients print
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                out.println("| " + run(line.split(" ", -1)) + "\nok");
            } catch (Exception e) {
                out.println("error " + e.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private static String run(String[] w) throws Exception {
        String last = URLDecoder.decode(w[w.length - 1], "UTF-8");
        switch (w[0]) {
            case "message":
                MESSAGES.add(new MessageEvaluationContext(MessageDecoder.string2messageProperties(last)));
                return "";
            case "decide":
                return decide(new SqlFilter().compile(last));
            case "push":
                push(w[1], w[2], w[3], last);
                return "";
            case "next":
                return BODIES.take();
            default:
                throw new IllegalArgumentException(w[0]);
        }
    }

    private static String decide(Expression filter) {
        StringBuilder digits = new StringBuilder();
        for (MessageEvaluationContext m : MESSAGES) {
            try {
                digits.append(Boolean.TRUE.equals(filter.evaluate(m)) ? '1' : '0');
            } catch (Exception e) {
                digits.append('0');
            }
        }
        return digits.toString();
    }

    private static void push(String namesrv, String group, String topic, String filter) throws Exception {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(group);
        c.setNamesrvAddr(namesrv);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.setConsumeThreadMin(1); // keeps the order of a queue
        c.subscribe(topic, MessageSelector.bySql(filter));
        c.registerMessageListener((MessageListenerConcurrently) (list, context) -> {
            list.forEach(m -> BODIES.add(new String(m.getBody(), StandardCharsets.UTF_8)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
    }
}
