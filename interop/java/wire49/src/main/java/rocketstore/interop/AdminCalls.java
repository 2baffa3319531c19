package rocketstore.interop;

import com.alibaba.fastjson.JSON;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Type;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.QueryResult;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Calls RocketMQ's admin library by method name, as the exporter and the dashboard do in their code. */
final class AdminCalls {
    private final List<Object> targets;
    private MessageExt viewed;

    AdminCalls(String namesrv) throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(20_000);
        admin.setNamesrvAddr(namesrv);
        admin.setInstanceName("monitor");
        admin.start();
        DefaultMQPullConsumer puller = new DefaultMQPullConsumer("TOOLS_CONSUMER");
        puller.setNamesrvAddr(namesrv);
        puller.setInstanceName("browser");
        puller.start();
        targets = List.of(admin, puller, puller.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory().getMQClientAPIImpl());
    }

    /** Returns one line for each value in the result. An argument is a string, JSON, or "viewed" for the last viewed message. */
    String call(String name, String[] words) throws Exception {
        for (Object target : targets) {
            for (Method m : target.getClass().getMethods()) {
                if (m.getName().equals(name) && m.getParameterCount() == words.length && !m.toString().contains("MessageSelector")) {
                    return invoke(target, m, words);
                }
            }
        }
        throw new NoSuchMethodException(name);
    }

    private String invoke(Object target, Method m, String[] words) throws Exception {
        Object[] args = new Object[words.length];
        for (int i = 0; i < args.length; i++) {
            Type type = m.getGenericParameterTypes()[i];
            args[i] = type == String.class ? words[i] : type == MessageExt.class ? viewed : JSON.parseObject(words[i], type);
        }
        try {
            Object result = m.invoke(target, args);
            if (result instanceof MessageExt message) {
                viewed = message;
            }
            StringBuilder out = new StringBuilder();
            print(out, "result", result);
            return out.toString();
        } catch (InvocationTargetException e) {
            return e.getCause().toString();
        }
    }

    private static void print(StringBuilder out, String path, Object value) {
        if (value instanceof Map<?, ?> map) {
            map.forEach((key, v) -> print(out, path + "." + key, v));
        } else if (value instanceof Collection<?> items) {
            items.forEach(item -> print(out, path, item));
        } else if (value instanceof PullResult pulled) {
            print(out, path, pulled.toString());
            print(out, path, pulled.getMsgFoundList());
        } else if (value instanceof QueryResult found) {
            print(out, path, found.getMessageList());
        } else if (!(value instanceof MessageExt) && JSON.toJSON(value) instanceof Map<?, ?> fields) {
            print(out, path, fields);
        } else {
            out.append(path).append('=').append(value).append('\n');
        }
    }
}
