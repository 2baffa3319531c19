package rocketstore.interop;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Sends eight messages with default settings, consumes them and prints them. Its argument is the name server. */
public final class DefaultClient {
    private DefaultClient() {
    }

    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("Senders");
        producer.setNamesrvAddr(args[0]);
        producer.start();
        System.out.println("VIP " + producer.isVipChannelEnabled());
        for (int i = 0; i < 8; i++) {
            producer.send(new Message("Orders", ("body" + i).getBytes()), 20_000);
        }
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("Readers");
        consumer.setNamesrvAddr(args[0]);
        consumer.subscribe("Orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> System.out.println("received " + new String(m.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
