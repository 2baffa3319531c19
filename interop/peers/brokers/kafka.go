package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const kafkaPOM = `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketstore</groupId><artifactId>peers</artifactId><version>0</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
  </dependencies>
</project>`

// kafkaSettings takes the node's id, its two addresses, the voters, and the numbers of queues, copies and copies to wait for.
const kafkaSettings = `node.id=%[1]d
log.dirs=store%[1]d
process.roles=broker,controller
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
num.partitions=%d
default.replication.factor=%[6]d
offsets.topic.replication.factor=%[6]d
min.insync.replicas=%d
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
`

// kafkaJars returns the class path, which Maven fetches at the first use.
func kafkaJars(c *cluster) (string, error) {
	jars := filepath.Join(c.tools, "kafka")
	_, err := os.Stat(jars)
	if err != nil {
		if _, err = c.write("pom.xml", kafkaPOM); err == nil {
			err = c.command("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory="+jars).Run()
		}
	}
	return filepath.Join(jars, "*"), err
}

func startKafka(c *cluster) ([]string, error) {
	jars, err := kafkaJars(c)
	if err != nil {
		return nil, err
	}
	addrs, err := addresses(2 * c.members)
	if err != nil {
		return nil, err
	}
	var voters []string
	for i, addr := range addrs[c.members:] {
		voters = append(voters, fmt.Sprint(i+1, "@", addr))
	}
	for i := range c.members {
		text := fmt.Sprintf(kafkaSettings, i+1, addrs[i], addrs[c.members+i], strings.Join(voters, ","), c.queues, c.members, c.members/2+1)
		settings, err := c.write(fmt.Sprint("settings", i), text)
		if err == nil {
			err = c.command("java", "-cp", jars, "kafka.tools.StorageTool", "format", "-t", "cm9ja2V0c3RvcmVwZWVycw", "-c", settings).Run()
		}
		if err == nil {
			err = c.serve("java", "-Xmx1g", "-cp", jars, "kafka.Kafka", settings)
		}
		if err != nil {
			return nil, err
		}
	}
	return addrs[:c.members], nil
}

type kafka struct {
	*kgo.Client
	addrs []string
	topic string
}

// connectKafka returns a producer that waits for all copies. Like ours, it neither lingers nor compresses.
func connectKafka(_ context.Context, addrs []string, topic string, _ *plan) (client, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	return &kafka{c, addrs, topic}, err
}

func (k *kafka) send(ctx context.Context, body []byte) error {
	return k.ProduceSync(ctx, kgo.SliceRecord(body)).FirstErr()
}

func (k *kafka) begin(ctx context.Context, key string, body []byte, done func(error)) {
	r := kgo.SliceRecord(body)
	if key != "" {
		r.Key = []byte(key)
	}
	k.Produce(ctx, r, func(_ *kgo.Record, err error) { done(err) })
}

func (k *kafka) read(ctx context.Context, n int, each func(body []byte)) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(k.addrs...), kgo.ConsumeTopics(k.topic), kgo.ConsumerGroup(k.topic))
	if err != nil {
		return err
	}
	for n > 0 && err == nil {
		got := c.PollFetches(ctx)
		for r := range got.RecordsAll() {
			each(r.Value)
		}
		n, err = n-got.NumRecords(), got.Err()
	}
	go c.Close() // leaving the group is not measured
	return err
}
