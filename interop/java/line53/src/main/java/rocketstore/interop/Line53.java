package rocketstore.interop;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExtBrokerInner;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.PutMessageResult;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.apache.rocketmq.store.queue.ConsumeQueueInterface;
import org.apache.rocketmq.store.queue.CqUnit;
import org.apache.rocketmq.store.stats.BrokerStatsManager;

/** The store of org.apache.rocketmq 5.3.3. */
public final class Line53 extends ApacheLine {
    @Override
    DefaultMessageStore create(MessageStoreConfig config, BrokerStatsManager stats, BrokerConfig broker) throws Exception {
        return new DefaultMessageStore(config, stats, (a, b, c, d, e, f, g) -> { }, broker, new ConcurrentHashMap<>());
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
        ConsumeQueueInterface queue = store.findConsumeQueue(topic, queueId);
        List<Unit> units = new ArrayList<>();
        long end = queue.getMaxOffsetInQueue();
        for (long at = queue.getMinOffsetInQueue(); at < end; at++) {
            CqUnit u = queue.get(at);
            if (u == null) {
                break;
            }
            units.add(new Unit(u.getQueueOffset(), u.getPos(), u.getSize(), u.getTagsCode()));
        }
        return units;
    }
}
