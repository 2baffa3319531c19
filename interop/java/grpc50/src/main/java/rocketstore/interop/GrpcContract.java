package rocketstore.interop;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.CommandUtil;

/**
 * Checks the limits, error texts and redeliveries that Java applications rely on, with the gRPC client and the admin API.
 * The arguments are a name server and a gRPC endpoint. Each check has its own topic and group, and prints one line.
 */
public final class GrpcContract {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final String CLUSTER = "DefaultCluster";
    private static final Duration TEN = Duration.ofSeconds(10);
    private static final int MAX_BODY = 4 << 20;
    private static final int MAX_PROPERTIES = 16 << 10;
    private static final DefaultMQAdminExt ADMIN = new DefaultMQAdminExt(30_000);
    private static final List<Thread> THREADS = new ArrayList<>();
    private static final AtomicInteger FAILURES = new AtomicInteger();
    private static ClientConfiguration configuration;

    private final String name;
    private final String type;
    private final Producer producer;
    private final List<MessageView> checked = new CopyOnWriteArrayList<>();
    private FilterExpression filter = FilterExpression.SUB_ALL;

    private interface Check {
        void run(GrpcContract c) throws Exception;
    }

    private interface Action {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        ADMIN.setNamesrvAddr(args[0]);
        ADMIN.start();
        configuration = ClientConfiguration.newBuilder().setEndpoints(args[1]).setRequestTimeout(TEN).build();
        start("transactions", "TRANSACTION", GrpcContract::transactions);
        start("polls", "NORMAL", GrpcContract::polls);
        start("lateAck", "NORMAL", GrpcContract::lateAck);
        start("orderedBatch", "FIFO", GrpcContract::orderedBatch);
        start("resetBack", "NORMAL", GrpcContract::resetBack);
        start("resetForward", "NORMAL", GrpcContract::resetForward);
        start("refusals", "NORMAL", GrpcContract::refusals);
        start("sharing", "NORMAL", GrpcContract::sharing);
        start("delays", "DELAY", GrpcContract::delays);
        start("tags", "NORMAL", GrpcContract::tags);
        for (String type : List.of("NORMAL", "FIFO")) {
            start("retries", type, GrpcContract::retries);
            start("deadLetters", type, GrpcContract::deadLetters);
            start("backlog", type, GrpcContract::backlog);
        }
        for (String type : List.of("NORMAL", "FIFO", "DELAY", "TRANSACTION")) {
            start("largest", type, GrpcContract::largest);
        }
        for (Thread thread : THREADS) {
            thread.join();
        }
        Runtime.getRuntime().halt(Math.min(FAILURES.get(), 1));
    }

    private static void start(String what, String type, Check check) throws InterruptedException {
        String name = what + "_" + type;
        var thread = new Thread(() -> {
            try {
                check.run(new GrpcContract(name, type));
                System.out.println("ok " + name);
            } catch (Exception | AssertionError e) {
                FAILURES.incrementAndGet();
                System.out.printf("FAIL %s: %.600s%n", name, causes(e));
            }
        });
        THREADS.add(thread);
        thread.start();
        thread.join(1000); // spreads the starts
    }

    private GrpcContract(String name, String type) throws Exception {
        this.name = name;
        this.type = type;
        ADMIN.createTopic(CLUSTER, name, 8, Map.of("+message.type", type));
        for (int i = 0; i < 100 && !ADMIN.fetchAllTopicList().getTopicList().contains(name); i++) {
            Thread.sleep(100);
        }
        equal(8, ADMIN.examineTopicStats(name).getOffsetTable().size());
        if (type.equals("FIFO")) {
            configureGroup(16);
        }
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(name).setTransactionChecker(m -> {
            checked.add(m);
            return text(m).startsWith("keep") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK;
        }).build();
    }

    private void transactions() throws Exception {
        var got = push(m -> true);
        for (String body : List.of("committed", "keep-rolled-back", "keep", "drop")) {
            var transaction = producer.beginTransaction();
            producer.send(message(body).build(), transaction);
            if (body.equals("committed")) {
                transaction.commit();
            } else if (body.equals("keep-rolled-back")) {
                transaction.rollback();
            }
        }
        equal(List.of("drop", "keep"), sorted(await(checked, 2)));
        equal(List.of("committed", "keep"), sorted(await(got, 2)));
    }

    private void polls() throws Exception {
        equal(List.of(), simple(Duration.ZERO).receive(1, TEN));
        var consumer = simple(TEN);
        long began = System.currentTimeMillis();
        var polls = IntStream.range(0, 5).mapToObj(i -> consumer.receiveAsync(100_000, TEN)).toArray(CompletableFuture<?>[]::new);
        CompletableFuture.anyOf(polls).get();
        equal(true, System.currentTimeMillis() - began > TEN.toMillis());
        CompletableFuture.allOf(polls).get();
        refused("the invisibleTime is too small", () -> consumer.receive(1, TEN.minusMillis(1)));
        refused("the invisibleTime is too large", () -> consumer.receive(1, Duration.ofHours(12).plusMillis(1)));
    }

    private void lateAck() throws Exception {
        var consumer = simple(TEN);
        send(1);
        var first = receive(consumer, 1).get(0);
        Thread.sleep(11_000);
        refused("INVALID_RECEIPT_HANDLE", () -> consumer.ack(first));
        var second = receive(consumer, 1).get(0);
        equal(List.of(first.getMessageId(), 2), List.of(second.getMessageId(), second.getDeliveryAttempt()));
        consumer.changeInvisibleDuration(second, Duration.ofMinutes(1));
        Thread.sleep(11_000);
        consumer.ack(second);
    }

    /** The whole batch comes again while its first message is open. */
    private void orderedBatch() throws Exception {
        var consumer = simple(TEN);
        var sent = send(7);
        Thread.sleep(1000);
        for (int round = 0; round < 3; round++) {
            var batch = receive(consumer, 3);
            equal(sent.subList(0, 3), texts(batch));
            for (var m : batch.subList(round < 2 ? 1 : 0, 3)) {
                consumer.ack(m);
            }
        }
        equal(sent.subList(3, 4), texts(receive(consumer, 1)));
        equal(sent.subList(3, 4), texts(receive(consumer, 1)));
    }

    private void resetBack() throws Exception {
        var got = push(m -> true);
        simple(TEN).receive(1, TEN);
        long before = System.currentTimeMillis() - 1000;
        var sent = send(12);
        equal(sent, sorted(await(got, 12)));
        got.clear();
        ADMIN.resetOffsetByTimestamp(name, name, before, true);
        equal(sent, sorted(await(got, 12)));
    }

    private void resetForward() throws Exception {
        simple(TEN).receive(1, TEN);
        send(20);
        Thread.sleep(2000);
        ADMIN.resetOffsetByTimestamp(name, name, System.currentTimeMillis(), true);
        var got = push(m -> true);
        producer.send(message("new").build());
        equal(List.of("new"), texts(await(got, 1)));
    }

    private void refusals() throws Exception {
        refused("40402", () -> PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(name, "absent").build());
        PROVIDER.newProducerBuilder().setClientConfiguration(configuration).build().send(message("without topics").build());
        String most = "x".repeat(MAX_PROPERTIES);
        var many = message("a");
        IntStream.range(0, 128).forEach(i -> many.addProperty("p" + i, "v"));
        for (var m : List.of(many, message("a").setTag(most), message("a").setKeys(most), message("a").addProperty("||", "消息 🚀"))) {
            producer.send(m.build());
        }
        for (var m : List.of(many.addProperty("more", "v"), message("a").setTag(most + "x"), message("a").setKeys(most + "x"),
            message("a").addProperty("x", most))) {
            refused("43101", () -> producer.send(m.build()));
        }
        for (var m : List.of(message("a").setTag("\0"), message("a").setKeys("\0"), message("a").addProperty("\0", "v"),
            message("a").addProperty("UNIQ_KEY", "v"))) {
            refused("BadRequestException", () -> producer.send(m.build()));
        }
        refused("type", () -> producer.send(message("a").setMessageGroup("g").build()));
    }

    /** The consumers of a new group share a young topic from its start. */
    private void sharing() throws Exception {
        var sent = send(100);
        var got = new CopyOnWriteArrayList<MessageView>();
        for (int i = 0; i < 3; i++) {
            push(got::add);
        }
        equal(sent, sorted(await(got, 100)));
    }

    private void delays() throws Exception {
        var got = push(m -> true);
        long now = System.currentTimeMillis();
        for (long due : List.of(10L, now - 20_000, now + 10_000)) {
            producer.send(message(Long.toString(due)).setDeliveryTimestamp(due).build());
        }
        long sent = System.currentTimeMillis();
        refused("40012", () -> producer.send(message("far").setDeliveryTimestamp(sent + Duration.ofHours(25).toMillis()).build()));
        for (var m : await(got, 3)) {
            equal(text(m), m.getDeliveryTimestamp().orElseThrow().toString());
            equal(true, now <= m.getBornTimestamp() && m.getBornTimestamp() <= sent);
        }
    }

    /** Aa has the hash code of BB. */
    private void tags() throws Exception {
        String large = "t".repeat(10 << 10);
        filter = new FilterExpression(" BB || 标签||||" + large);
        var got = push(m -> true);
        for (String tag : List.of("Aa", "bb", "*", "BB", large, "标签")) {
            producer.send(message(tag.equals(large) ? "large" : tag).setTag(tag).build());
        }
        equal(List.of("BB", "large", "标签"), sorted(await(got, 3)));
    }

    private void retries() throws Exception {
        filter = new FilterExpression("(n BETWEEN 2 AND 7) AND n IS NOT NuLL", FilterExpressionType.SQL92);
        var got = push(m -> m.getDeliveryAttempt() == 1 + Integer.parseInt(text(m)) % 2);
        var sent = send(10);
        equal(sent.subList(2, 8), inGroupOrder(await(got, 6)));
    }

    private void deadLetters() throws Exception {
        configureGroup(1);
        var attempts = new CopyOnWriteArrayList<MessageView>();
        push(m -> !attempts.add(m));
        send(1);
        await(attempts, 2);
        for (int i = 0; i < 60 && !ADMIN.fetchAllTopicList().getTopicList().contains("%DLQ%" + name); i++) {
            Thread.sleep(1000);
        }
        await(attempts, 2);
        equal(1L, ADMIN.examineTopicStats("%DLQ%" + name).getOffsetTable().values().iterator().next().getMaxOffset());
    }

    private void backlog() throws Exception {
        var consumer = simple(TEN);
        var sent = send(150);
        var got = new ArrayList<MessageView>();
        while (got.size() < sent.size()) {
            var batch = receive(consumer, 50);
            equal(true, batch.size() <= 32);
            batch.stream().map(consumer::ackAsync).toList().forEach(CompletableFuture::join);
            got.addAll(batch);
        }
        got.addAll(consumer.receive(1, TEN));
        equal(sent, inGroupOrder(got));
    }

    /** The largest message also survives a retry. */
    private void largest() throws Exception {
        var got = push(m -> m.getDeliveryAttempt() > 1);
        String quarter = "q".repeat(MAX_PROPERTIES / 4);
        var m = message("x".repeat(MAX_BODY)).setTag(quarter).setKeys(quarter).addProperty(quarter, quarter);
        if (type.equals("DELAY")) {
            m.setDeliveryTimestamp(System.currentTimeMillis() + 5000);
        }
        if (type.equals("TRANSACTION")) {
            var transaction = producer.beginTransaction();
            producer.send(m.build(), transaction);
            transaction.commit();
        } else {
            producer.send(m.build());
        }
        refused("size", () -> producer.send(m.setBody(new byte[MAX_BODY + 1]).build()));
        equal(MAX_BODY, await(got, 1).get(0).getBody().remaining());
    }

    private void configureGroup(int retries) throws Exception {
        var group = new SubscriptionGroupConfig();
        group.setGroupName(name);
        group.setConsumeMessageOrderly(type.equals("FIFO"));
        group.setConsumeFromMinEnable(false);
        group.setRetryMaxTimes(retries);
        for (String addr : CommandUtil.fetchMasterAddrByClusterName(ADMIN, CLUSTER)) {
            ADMIN.createAndUpdateSubscriptionGroupConfig(addr, group);
        }
    }

    private MessageBuilder message(String body) {
        var m = PROVIDER.newMessageBuilder().setTopic(name).setBody(body.getBytes(UTF_8));
        return type.equals("FIFO") ? m.setMessageGroup("one") : m;
    }

    private List<String> send(int count) throws Exception {
        var bodies = new ArrayList<String>();
        for (int i = 0; i < count; i++) {
            bodies.add(String.format("%03d", i));
            producer.send(message(bodies.get(i)).addProperty("n", Integer.toString(i)).build());
        }
        return bodies;
    }

    private SimpleConsumer simple(Duration poll) throws Exception {
        return PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(name)
            .setSubscriptionExpressions(Map.of(name, filter)).setAwaitDuration(poll).build();
    }

    /** Starts a push consumer, and returns the growing list of the messages that it accepts. */
    private List<MessageView> push(Predicate<MessageView> accepts) throws Exception {
        var got = new CopyOnWriteArrayList<MessageView>();
        PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(name)
            .setSubscriptionExpressions(Map.of(name, filter))
            .setMessageListener(m -> accepts.test(m) && got.add(m) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE).build();
        return got;
    }

    private static List<MessageView> receive(SimpleConsumer consumer, int most) throws Exception {
        for (int i = 0; i < 6; i++) {
            var batch = consumer.receive(most, TEN);
            if (!batch.isEmpty()) {
                return batch;
            }
        }
        throw new AssertionError("no message came");
    }

    /** Waits for count messages, and a little longer for any that should not come. */
    private static List<MessageView> await(List<MessageView> got, int count) throws InterruptedException {
        for (int i = 0; i < 900 && got.size() < count; i++) {
            Thread.sleep(100);
        }
        Thread.sleep(3000);
        if (got.size() != count) {
            throw new AssertionError(new Throwable().getStackTrace()[1] + ": want " + count + " messages, got " + got.size() + ": " + texts(got));
        }
        return got;
    }

    private List<String> inGroupOrder(List<MessageView> messages) {
        return type.equals("FIFO") ? texts(messages) : sorted(messages);
    }

    private static List<String> sorted(List<MessageView> messages) {
        return texts(messages).stream().sorted().toList();
    }

    private static List<String> texts(List<MessageView> messages) {
        return messages.stream().map(GrpcContract::text).toList();
    }

    private static String text(MessageView m) {
        return UTF_8.decode(m.getBody()).toString();
    }

    private static void equal(Object want, Object got) {
        if (!want.equals(got)) {
            throw new AssertionError(new Throwable().getStackTrace()[1] + ": want " + want + ", got " + got);
        }
    }

    private static void refused(String reason, Action action) {
        try {
            action.run();
        } catch (Exception e) {
            if (causes(e).contains(reason)) {
                return;
            }
            throw new AssertionError("want " + reason, e);
        }
        throw new AssertionError("want " + reason + ", got success");
    }

    private static String causes(Throwable e) {
        return e == null ? "" : e + "; " + causes(e.getCause());
    }
}
