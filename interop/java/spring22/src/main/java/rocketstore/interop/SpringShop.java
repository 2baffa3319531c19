package rocketstore.interop;

import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.stereotype.Component;

/** Prints the paid orders that it receives, and sends two orders itself. Its arguments are Spring properties. */
@SpringBootApplication
public class SpringShop {
    /** A listener with the starter's default start position. */
    @Component
    @RocketMQMessageListener(topic = "Orders", consumerGroup = "Billing", selectorExpression = "paid")
    public static class Billing implements RocketMQListener<String> {
        @Override
        public void onMessage(String body) {
            System.out.println("received " + body);
        }
    }

    public static void main(String[] args) {
        RocketMQTemplate template = SpringApplication.run(SpringShop.class, args).getBean(RocketMQTemplate.class);
        template.syncSendOrderly("Orders:open", "unpaid", "key", 20_000);
        template.syncSendOrderly("Orders:paid", "later", "key", 20_000);
    }
}
