package rocketstore.interop;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs mqadmin and the admin library, beside clients for them to inspect. Its argument is the name server.
 * Commands and answers have the same form as in WireDriver.
 *
 * admin WORDS…                 runs mqadmin and returns its standard output and error
 * exec WORDS…                  runs mqadmin as a process of its own, and also returns its exit status
 * call METHOD ARGUMENTS…       calls the admin library; see AdminCalls
 * send TOPIC COUNT             sends to queues 0 and 1 in turn, and returns both ids of the last message
 * join NAME GROUP TOPIC SIDE   starts a consumer and returns its id; SIDE, "client" or "broker", assigns the queues
 * poll NAME GROUP TOPIC        starts a lite pull consumer
 * count NAME                   returns how many messages a consumer has received, including repeats
 * queues NAME TOPIC            returns the queues that a consumer holds
 * seen NAME                    returns the bodies that a consumer has received
 */
public final class ToolDriver {
    private static final Map<String, DefaultMQPushConsumer> CONSUMERS = new ConcurrentHashMap<>();
    private static final Map<String, Set<String>> SEEN = new ConcurrentHashMap<>();
    private static final Map<String, Integer> COUNTS = new ConcurrentHashMap<>();
    private static String namesrv;
    private static DefaultMQProducer producer;
    private static AdminCalls calls;

    private ToolDriver() {
    }

    public static void main(String[] args) throws Exception {
        namesrv = args[0];
        PrintStream out = System.out;
        System.setOut(System.err);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                run(line.split(" ")).lines().forEach(row -> out.println("| " + row));
                out.println("ok");
            } catch (Exception e) {
                e.printStackTrace();
                out.println("error " + e.getClass());
            }
        }
        System.exit(0);
    }

    private static String run(String[] w) throws Exception {
        return switch (w[0]) {
            case "admin" -> admin(Arrays.copyOfRange(w, 1, w.length));
            case "exec" -> exec(Arrays.copyOfRange(w, 1, w.length));
            case "call" -> calls().call(w[1], Arrays.copyOfRange(w, 2, w.length));
            case "send" -> send(w[1], Integer.parseInt(w[2]));
            case "join" -> join(w[1], w[2], w[3], w[4].equals("broker"));
            case "queues" -> String.join("\n", CONSUMERS.get(w[1]).getDefaultMQPushConsumerImpl().getRebalanceImpl()
                .getProcessQueueTable().keySet().stream().filter(q -> q.getTopic().equals(w[2])).map(q -> "" + q.getQueueId()).toList());
            case "poll" -> poll(w[1], w[2], w[3]);
            case "count" -> "" + COUNTS.getOrDefault(w[1], 0);
            case "seen" -> String.join("\n", SEEN.get(w[1]));
            default -> throw new IllegalArgumentException(w[0]);
        };
    }

    private static String admin(String[] words) throws InterruptedException {
        PrintStream log = System.err;
        ByteArrayOutputStream text = new ByteArrayOutputStream();
        System.setErr(new PrintStream(text, true));
        System.setOut(System.err);
        try {
            Thread tool = new Thread(() -> MQAdminStartup.main0(words, null));
            tool.start();
            boolean endless = words.length > 0 && words[0].equals("clusterRT");
            for (; tool.isAlive(); tool.join(100)) {
                String printed = text.toString();
                if (endless && printed.endsWith("\n") && printed.lines().count() > 1) { // the first round is complete
                    tool.interrupt();
                    tool.join();
                    return printed;
                }
            }
            return text.toString();
        } finally {
            System.setErr(log);
            System.setOut(log);
        }
    }

    private static String exec(String[] words) throws Exception {
        List<String> command = new ArrayList<>(List.of("java", "-XX:+UseSerialGC", "-Xlog:disable"));
        command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        command.add("-Drmq.logback.configurationFile=" + System.getProperty("user.home") + "/conf/logback_tools.xml");
        // An archive of the loaded classes shortens each start. It needs a class path without our own directory.
        File archive = new File(System.getProperty("user.home"), "mqadmin.jsa");
        command.add((archive.exists() ? "-XX:SharedArchiveFile=" : "-XX:ArchiveClassesAtExit=") + archive);
        command.addAll(List.of("-cp", System.getProperty("java.class.path").split(File.pathSeparator, 2)[1], MQAdminStartup.class.getName()));
        command.addAll(List.of(words));
        File output = new File(archive.getParent(), "mqadmin.out");
        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(output);
        builder.environment().remove("_JAVA_OPTIONS");
        Process tool = builder.start();
        String status = tool.waitFor(50, TimeUnit.SECONDS) ? "exit status " + tool.exitValue() : "exit status none";
        tool.destroyForcibly();
        return Files.readString(output.toPath()) + "\n" + status;
    }

    private static AdminCalls calls() throws Exception {
        if (calls == null) {
            calls = new AdminCalls(namesrv);
        }
        return calls;
    }

    private static String send(String topic, int count) throws Exception {
        if (producer == null) {
            producer = new DefaultMQProducer("Senders");
            producer.setNamesrvAddr(namesrv);
            producer.setInstanceName("sender");
            producer.setHeartbeatBrokerInterval(500);
            producer.start();
        }
        SendResult last = null;
        for (int i = 0; i < count; i++) {
            last = producer.send(new Message(topic, "TagA", "key" + i, ("body" + i).getBytes()), new MessageQueue(topic, "broker-a", i % 2), 20_000);
        }
        return last.getOffsetMsgId() + "\n" + last.getMsgId();
    }

    private static String poll(String name, String group, String topic) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setInstanceName(name);
        consumer.subscribe(topic, "*");
        consumer.start();
        new Thread(() -> {
            while (consumer.isRunning()) {
                COUNTS.merge(name, consumer.poll(100).size(), Integer::sum);
            }
        }).start();
        return "";
    }

    private static String join(String name, String group, String topic, boolean brokerAssigns) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        CONSUMERS.put(name, consumer);
        SEEN.put(name, new ConcurrentSkipListSet<>());
        consumer.setNamesrvAddr(namesrv);
        consumer.setInstanceName(name);
        consumer.setPollNameServerInterval(1000);
        consumer.setPersistConsumerOffsetInterval(500);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (brokerAssigns) {
            consumer.getClass().getMethod("setClientRebalance", boolean.class).invoke(consumer, false); // only in 5.x
            // A client that falls back to its own strategy gets no queues.
            consumer.setAllocateMessageQueueStrategy(new AllocateMessageQueueAveragely() {
                @Override
                public List<MessageQueue> allocate(String g, String id, List<MessageQueue> queues, List<String> ids) {
                    return List.of();
                }
            });
        }
        consumer.subscribe(topic, "TagA");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> SEEN.get(name).add(new String(m.getBody())));
            COUNTS.merge(name, messages.size(), Integer::sum);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer.buildMQClientId();
    }
}
