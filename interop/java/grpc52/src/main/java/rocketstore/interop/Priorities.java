package rocketstore.interop;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** Sends one message for each priority, and prints the priorities as they are received. Arguments: ENDPOINTS TOPIC PRIORITY... */
public final class Priorities {
    public static void main(String[] args) {
        try {
            run(args);
        } catch (Exception e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void run(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).setRequestTimeout(Duration.ofSeconds(30)).build();
        var producer = provider.newProducerBuilder().setClientConfiguration(config).setTopics(args[1]).build();
        for (int i = 2; i < args.length; i++) {
            producer.send(provider.newMessageBuilder().setTopic(args[1]).setBody(new byte[1]).setPriority(Integer.parseInt(args[i])).build());
        }
        var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup("workers")
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL)).build();
        var received = new ArrayList<Integer>();
        while (received.size() < args.length - 2) {
            for (var message : consumer.receive(2, Duration.ofMinutes(1))) {
                received.add(message.getPriority().orElse(-1));
                consumer.ack(message);
            }
        }
        System.out.println("received " + received);
    }
}
