// Runs the Node gRPC client for the tests. grpc_drivers_test.go describes the commands.
'use strict';
const readline = require('node:readline');
const { ConsumeResult, FilterExpression, Producer, PushConsumer, SimpleConsumer } = require('rocketmq-client-nodejs');

const COMMIT = 1;
const SQL = 2;
const clients = new Map();
const logger = { debug() {}, info() {}, warn: console.error, error: console.error };

function report(name, m, attempt) {
  console.log(['got', name, m.body.toString(), attempt, m.tag, m.keys.join(), m.properties.get('text')].join('\t'));
}

function build({ op, name, endpoints, tls, key, secret, topic, group, tag, sql, failures = 0 }) {
  const options = { endpoints, namespace: '', sslEnabled: Boolean(tls), requestTimeout: 20000, logger };
  if (key) options.sessionCredentials = { accessKey: key, accessSecret: secret };
  if (op === 'producer') {
    const check = async m => {
      report(name, m, 0);
      return COMMIT;
    };
    return new Producer({ ...options, topics: [topic], checker: { check } });
  }
  options.consumerGroup = group;
  options.subscriptions = new Map([[topic, sql ? new FilterExpression(sql, SQL) : tag]]);
  if (op === 'simple') return new SimpleConsumer({ ...options, awaitDuration: 5000 });
  const consume = async m => {
    report(name, m, m.deliveryAttempt);
    return m.deliveryAttempt > Number(failures) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE;
  };
  return new PushConsumer({ ...options, messageListener: { consume } });
}

async function send(producer, { topic, tag, body, order, due, transaction: end }) {
  const m = { topic, tag, keys: ['k-' + body], properties: new Map([['text', body]]), body: Buffer.from(body) };
  if (order) m.messageGroup = order;
  if (due) m.deliveryTimestamp = new Date(1000 * Number(due));
  const transaction = end && producer.beginTransaction();
  await producer.send(m, transaction);
  if (end === 'commit') await transaction.commit();
  if (end === 'rollback') await transaction.rollback();
}

async function receive(consumer, { name, abandon }) {
  for (const m of await consumer.receive(16, 10000)) {
    report(name, m, m.deliveryAttempt);
    if (!abandon) await consumer.ack(m);
  }
}

async function run(command) {
  const { op, name } = command;
  switch (op) {
    case 'producer':
    case 'simple':
    case 'push':
      clients.set(name, build(command));
      return clients.get(name).startup();
    case 'send':
      return send(clients.get(name), command);
    case 'receive':
      return receive(clients.get(name), command);
    case 'close':
      return clients.get(name).shutdown();
    default:
      throw new Error('unknown command ' + op);
  }
}

async function answer(line) {
  const command = Object.fromEntries(line.split('\t').map(field => field.split(/=(.*)/, 2)));
  const failure = await run(command).then(() => '', error => String(error).replace(/\s/g, ' '));
  console.log(['done', command.id, failure].join('\t'));
}

readline.createInterface({ input: process.stdin }).on('line', answer).on('close', () => process.exit(0));
