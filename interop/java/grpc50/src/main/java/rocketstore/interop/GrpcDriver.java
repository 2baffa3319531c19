package rocketstore.interop;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** Runs the Java gRPC client for the tests. grpc_drivers_test.go describes the commands. */
public final class GrpcDriver {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final Map<String, Closeable> CLIENTS = new ConcurrentHashMap<>();

    public static void main(String[] args) throws Exception {
        var threads = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> threads.execute(() -> answer(line)));
        Runtime.getRuntime().halt(0);
    }

    private static void answer(String line) {
        var command = new HashMap<String, String>();
        for (String field : line.split("\t")) {
            String[] pair = field.split("=", 2);
            command.put(pair[0], pair[1]);
        }
        var failure = new StringBuilder();
        try {
            run(command);
        } catch (Exception e) {
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                failure.append(cause.toString().replaceAll("\\s", " ")).append("; ");
            }
        }
        System.out.println("done\t" + command.get("id") + "\t" + failure);
    }

    private static void run(Map<String, String> command) throws Exception {
        String name = command.get("name");
        switch (command.get("op")) {
            case "producer" -> CLIENTS.put(name, PROVIDER.newProducerBuilder().setClientConfiguration(configuration(command))
                .setTopics(command.get("topic")).setTransactionChecker(m -> {
                    report(name, m, 0);
                    return TransactionResolution.COMMIT;
                }).build());
            case "simple" -> CLIENTS.put(name, PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration(command))
                .setConsumerGroup(command.get("group")).setSubscriptionExpressions(subscription(command))
                .setAwaitDuration(Duration.ofSeconds(5)).build());
            case "push" -> CLIENTS.put(name, PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration(command))
                .setConsumerGroup(command.get("group")).setSubscriptionExpressions(subscription(command)).setMessageListener(m -> {
                    report(name, m, m.getDeliveryAttempt());
                    int failures = Integer.parseInt(command.getOrDefault("failures", "0"));
                    return m.getDeliveryAttempt() > failures ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE;
                }).build());
            case "send" -> send((Producer) CLIENTS.get(name), command);
            case "receive" -> {
                var consumer = (SimpleConsumer) CLIENTS.get(name);
                for (MessageView m : consumer.receive(16, Duration.ofSeconds(10))) {
                    report(name, m, m.getDeliveryAttempt());
                    if (!command.containsKey("abandon")) {
                        consumer.ack(m);
                    }
                }
            }
            case "close" -> CLIENTS.remove(name).close();
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private static ClientConfiguration configuration(Map<String, String> command) {
        var builder = ClientConfiguration.newBuilder().setEndpoints(command.get("endpoints"))
            .enableSsl(command.containsKey("tls")).setRequestTimeout(Duration.ofSeconds(20));
        if (command.containsKey("key")) {
            builder.setCredentialProvider(new StaticSessionCredentialsProvider(command.get("key"), command.get("secret")));
        }
        return builder.build();
    }

    private static Map<String, FilterExpression> subscription(Map<String, String> command) {
        return Map.of(command.get("topic"), command.containsKey("sql")
            ? new FilterExpression(command.get("sql"), FilterExpressionType.SQL92) : new FilterExpression(command.get("tag")));
    }

    private static void send(Producer producer, Map<String, String> command) throws ClientException {
        String body = command.get("body");
        var message = PROVIDER.newMessageBuilder().setTopic(command.get("topic")).setTag(command.get("tag"))
            .setKeys("k-" + body).addProperty("text", body).setBody(body.getBytes(UTF_8));
        if (command.containsKey("order")) {
            message.setMessageGroup(command.get("order"));
        }
        if (command.containsKey("due")) {
            message.setDeliveryTimestamp(1000 * Long.parseLong(command.get("due")));
        }
        String end = command.get("transaction");
        if (end == null) {
            producer.send(message.build());
            return;
        }
        var transaction = producer.beginTransaction();
        producer.send(message.build(), transaction);
        if (end.equals("commit")) {
            transaction.commit();
        } else if (end.equals("rollback")) {
            transaction.rollback();
        }
    }

    private static void report(String name, MessageView m, int attempt) {
        System.out.println(String.join("\t", "got", name, UTF_8.decode(m.getBody()), Integer.toString(attempt),
            m.getTag().orElse(""), String.join(",", m.getKeys()), m.getProperties().get("text")));
    }
}
