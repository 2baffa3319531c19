import com.google.gson.Gson;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.MessageDigest;
import java.util.*;
import org.apache.rocketmq.broker.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.*;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.namesrv.NamesrvStartup;
import org.apache.rocketmq.store.*;
import org.rocksdb.*;

/**
 * Writes a golden store with the real broker, name server and producer, and records what the broker reads in it.
 * Arguments: a file of broker settings, and the JSON file to write. Run it in a network namespace: it binds fixed ports.
 */
public final class GoldenStore {
    public static void main(String[] args) {
        try {
            NamesrvStartup.main0(new String[0]);
            BrokerController broker = BrokerStartup.start(BrokerStartup.createBrokerController(new String[] {"-c", args[0]}));
            Object facts = send(broker);
            Object opened = served(broker.getMessageStore());
            Object records = records(broker.getMessageStore());
            Object settings = map("topics", broker.getTopicConfigManager().getTopicConfigTable(),
                "groups", broker.getSubscriptionGroupManager().getSubscriptionGroupTable(),
                "offsets", broker.getConsumerOffsetManager().getOffsetTable());
            broker.shutdown();
            Object raw = map("commitLog", map("records", records),
                "rocksdb", databases(Path.of(broker.getMessageStoreConfig().getStorePathRootDir())));
            Files.writeString(Path.of(args[1]),
                new Gson().toJson(map("facts", facts, "raw", raw, "opened", map("afterStart", opened), "settings", settings)));
        } catch (Throwable e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }

    private static Object send(BrokerController broker) throws Exception {
        for (String topic : List.of("Parcels", "Deals", "Reminders")) {
            int queues = topic.equals("Parcels") ? 2 : 1;
            broker.getTopicConfigManager().updateTopicConfig(new TopicConfig(topic, queues, queues, 6));
        }
        broker.registerBrokerAll(true, false, true);
        TransactionMQProducer producer = new TransactionMQProducer("Senders");
        producer.setNamesrvAddr("127.0.0.1:9876");
        producer.setSendMsgTimeout(60_000);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object state) {
                return (LocalTransactionState) state;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return LocalTransactionState.UNKNOW;
            }
        });
        producer.start();
        for (int i = 0; i < 40; i++) {
            producer.send(message("Parcels", "order-" + i));
        }
        producer.send(List.of(message("Parcels", "batch-0"), message("Parcels", "batch-1")));
        List<Object> transactions = new ArrayList<>();
        for (int i = 0; i < 6; i++) {
            producer.sendMessageInTransaction(message("Deals", "tx-" + i), LocalTransactionState.values()[i % 3]);
            transactions.add(map("key", "tx-" + i, "state", List.of("committed", "rolled back", "open").get(i % 3)));
        }
        List<Object> sent = new ArrayList<>();
        for (long seconds : new long[] {5, 6, 7200, 86400, 90000, 200000}) {
            Message m = message("Reminders", "timer-" + seconds);
            m.setDeliverTimeMs(System.currentTimeMillis() + seconds * 1000);
            SendResult result = producer.send(m);
            String state = seconds < 10 ? "delivered" : "waiting";
            if (seconds == 90000) {
                producer.recallMessage("Reminders", result.getRecallHandle());
                state = "recalled";
            }
            sent.add(map("key", m.getKeys(), "askedTime", m.getDeliverTimeMs(), "state", state));
        }
        for (int level : new int[] {1, 18}) {
            Message m = message("Reminders", "level-" + level);
            m.setDelayTimeLevel(level);
            producer.send(m);
        }
        broker.getSubscriptionGroupManager().findSubscriptionGroupConfig("Readers");
        broker.getConsumerOffsetManager().commitOffset("127.0.0.1", "Readers", "Parcels", 0, 7);
        broker.getConsumerOffsetManager().commitOffset("127.0.0.1", "Readers", "Parcels", 1, 12);
        for (int i = 0; broker.getMessageStore().getMaxOffsetInQueue("Reminders", 0) < 3; i++) {
            if (i == 90) {
                throw new IllegalStateException("the due messages were not delivered");
            }
            Thread.sleep(1000);
        }
        Thread.sleep(6000); // the broker batches the records that end transactions
        producer.shutdown();
        return map("transactions", transactions, "sent", sent);
    }

    private static Message message(String topic, String key) {
        return new Message(topic, "new", key, (key + " ").repeat(12).getBytes());
    }

    private static Object served(MessageStore store) throws Exception {
        List<Object> queues = new ArrayList<>();
        for (var topic : new TreeMap<>(store.getQueueStore().getConsumeQueueTable()).values()) {
            for (var q : new TreeMap<>(topic).values()) {
                List<Object> messages = new ArrayList<>();
                List<Object> entries = new ArrayList<>();
                for (long at = q.getMinOffsetInQueue(); at < q.getMaxOffsetInQueue(); at++) {
                    GetMessageResult got = store.getMessage("Readers", q.getTopic(), q.getQueueId(), at, 1, null);
                    MessageExt m = MessageDecoder.decode(got.getMessageBufferList().get(0), true, false, false);
                    got.release();
                    messages.add(Arrays.asList(at, m.getCommitLogOffset(), m.getStoreSize(), m.getBody().length, md5(m.getBody()),
                        m.getTags(), m.getKeys()));
                    entries.add(List.of(at, q.get(at).getPos(), q.get(at).getSize(), q.get(at).getTagsCode()));
                }
                if (!entries.isEmpty()) {
                    queues.add(map("topic", q.getTopic(), "queueId", q.getQueueId(), "cqType", q.getCQType(), "minOffset",
                        q.getMinOffsetInQueue(), "maxOffset", q.getMaxOffsetInQueue(), "messages", messages, "entries", entries));
                }
            }
        }
        return map("minPhyOffset", store.getMinPhyOffset(), "maxPhyOffset", store.getMaxPhyOffset(), "queues", queues);
    }

    /** Decodes the commit log, which must fit into one segment. */
    private static Object records(MessageStore store) throws Exception {
        List<Object> all = new ArrayList<>();
        for (long at = 0; at < store.getMaxPhyOffset();) {
            SelectMappedBufferResult found = store.selectOneMessageByOffset(at);
            byte[] b = new byte[found.getSize()];
            found.getByteBuffer().get(b);
            found.release();
            MessageExt m = MessageDecoder.decode(ByteBuffer.wrap(b), true, false, false);
            all.add(map("physicalOffset", at, "storeSize", b.length, "magic", HexFormat.of().formatHex(b, 4, 8), "topic", m.getTopic(),
                "queueId", m.getQueueId(), "queueOffset", m.getQueueOffset(), "flag", m.getFlag(), "sysFlag", m.getSysFlag(),
                "bornTimestamp", m.getBornTimestamp(), "bornHost", host(m.getBornHost()), "storeTimestamp", m.getStoreTimestamp(),
                "storeHost", host(m.getStoreHost()), "reconsumeTimes", m.getReconsumeTimes(),
                "preparedTransactionOffset", m.getPreparedTransactionOffset(), "bodyCRC", m.getBodyCRC(), "bodyLength", m.getBody().length,
                "bodyMd5", md5(m.getBody()), "msgId", m.getMsgId(), "properties", new TreeMap<>(m.getProperties()), "recordMd5", md5(b)));
            at += b.length;
        }
        return all;
    }

    private static Object databases(Path root) throws Exception {
        List<Object> all = new ArrayList<>();
        for (Path current : Files.walk(root).filter(p -> p.endsWith("CURRENT")).sorted().toList()) {
            String dir = current.getParent().toString();
            var names = RocksDB.listColumnFamilies(new Options(), dir).stream().map(ColumnFamilyDescriptor::new).toList();
            List<ColumnFamilyHandle> handles = new ArrayList<>();
            RocksDB db = RocksDB.openReadOnly(dir, names, handles);
            List<Object> families = new ArrayList<>();
            for (ColumnFamilyHandle handle : handles) {
                List<Object> entries = new ArrayList<>();
                RocksIterator it = db.newIterator(handle);
                for (it.seekToFirst(); it.isValid(); it.next()) {
                    entries.add(List.of(HexFormat.of().formatHex(it.key()), HexFormat.of().formatHex(it.value())));
                }
                families.add(map("name", new String(handle.getName()), "entries", entries));
            }
            all.add(map("path", root.relativize(current.getParent()).toString(), "columnFamilies", families));
        }
        return all;
    }

    private static String host(SocketAddress address) {
        InetSocketAddress a = (InetSocketAddress) address;
        return a.getAddress().getHostAddress() + ":" + a.getPort();
    }

    private static String md5(byte[] b) throws Exception {
        return HexFormat.of().formatHex(MessageDigest.getInstance("MD5").digest(b));
    }

    private static Map<Object, Object> map(Object... pairs) {
        Map<Object, Object> m = new LinkedHashMap<>();
        for (int i = 0; i < pairs.length; i += 2) {
            m.put(pairs[i], pairs[i + 1]);
        }
        return m;
    }
}
