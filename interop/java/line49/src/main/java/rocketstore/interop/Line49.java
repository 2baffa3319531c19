package rocketstore.interop;

import java.lang.reflect.Field;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.store.ConsumeQueue;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.MessageExtBrokerInner;
import org.apache.rocketmq.store.PutMessageResult;
import org.apache.rocketmq.store.SelectMappedBufferResult;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.apache.rocketmq.store.schedule.ScheduleMessageService;
import org.apache.rocketmq.store.stats.BrokerStatsManager;

/** The store of org.apache.rocketmq 4.9.7. */
public final class Line49 extends ApacheLine {
    @Override
    DefaultMessageStore create(MessageStoreConfig config, BrokerStatsManager stats, BrokerConfig broker) throws Exception {
        DefaultMessageStore created = new DefaultMessageStore(config, stats, (a, b, c, d, e, f, g) -> { }, broker);
        // This store delivers delayed messages by itself; a service that counts as started is not started again.
        delayServiceStarted(created).set(true);
        return created;
    }

    @Override
    public void shutdown() throws Exception {
        delayServiceStarted(store).set(false); // the service that never ran cannot be stopped
        super.shutdown();
    }

    private static AtomicBoolean delayServiceStarted(DefaultMessageStore store) throws Exception {
        Field started = ScheduleMessageService.class.getDeclaredField("started");
        started.setAccessible(true);
        return (AtomicBoolean) started.get(store.getScheduleMessageService());
    }

    @Override
    PutMessageResult putOne(Message m) {
        MessageExtBrokerInner msg = new MessageExtBrokerInner();
        fillSingle(msg, m);
        msg.setPropertiesString(MessageDecoder.messageProperties2String(m.properties()));
        msg.setTagsCode(MessageExtBrokerInner.tagsString2tagsCode(msg.getTags()));
        return store.putMessage(msg);
    }

    @Override
    public List<Unit> units(String topic, int queueId) {
        ConsumeQueue queue = store.findConsumeQueue(topic, queueId);
        List<Unit> units = new ArrayList<>();
        long end = queue.getMaxOffsetInQueue();
        for (long at = queue.getMinOffsetInQueue(); at < end; at++) {
            SelectMappedBufferResult r = queue.getIndexBuffer(at);
            if (r == null) {
                break;
            }
            ByteBuffer b = r.getByteBuffer();
            units.add(new Unit(at, b.getLong(), b.getInt(), b.getLong()));
            r.release();
        }
        return units;
    }
}
