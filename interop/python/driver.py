"""Runs the Python gRPC client for the tests. grpc_drivers_test.go describes the commands."""

import os
import sys
import threading

import rocketmq
from rocketmq.grpc_protocol import FilterType

clients = {}
output = threading.Lock()


def say(*words):
    with output:
        print(*words, sep="\t", flush=True)


def report(name, m, attempt):
    say("got", name, m.body.decode(), attempt, m.tag, ",".join(m.keys), m.properties.get("text"))


class Checker(rocketmq.TransactionChecker):
    def __init__(self, name):
        self.name = name

    def check(self, message):
        report(self.name, message, 0)
        return rocketmq.TransactionResolution.COMMIT


class Listener(rocketmq.MessageListener):
    def __init__(self, name, failures):
        self.name, self.failures = name, failures

    def consume(self, message):
        report(self.name, message, message.delivery_attempt)
        if message.delivery_attempt > self.failures:
            return rocketmq.ConsumeResult.SUCCESS
        return rocketmq.ConsumeResult.FAILURE


def build(command):
    name, topic, tls = command["name"], command["topic"], "tls" in command
    credentials = rocketmq.Credentials(command.get("key", ""), command.get("secret", ""))
    configuration = rocketmq.ClientConfiguration(command["endpoints"], credentials, request_timeout=20)
    if command["op"] == "producer":
        return rocketmq.Producer(configuration, [topic], Checker(name), tls_enable=tls)
    if "sql" in command:
        subscription = {topic: rocketmq.FilterExpression(command["sql"], FilterType.SQL)}
    else:
        subscription = {topic: rocketmq.FilterExpression(command["tag"])}
    if command["op"] == "simple":
        return rocketmq.SimpleConsumer(configuration, command["group"], subscription, await_duration=5, tls_enable=tls)
    listener = Listener(name, int(command.get("failures", "0")))
    return rocketmq.PushConsumer(configuration, command["group"], listener, subscription, tls_enable=tls)


def send(producer, command):
    m, body = rocketmq.Message(), command["body"]
    m.topic, m.body, m.tag, m.keys = command["topic"], body.encode(), command["tag"], "k-" + body
    m.add_property("text", body)
    if "order" in command:
        m.message_group = command["order"]
    if "due" in command:
        m.delivery_timestamp = int(command["due"])
    end = command.get("transaction")
    transaction = producer.begin_transaction() if end else None
    producer.send(m, transaction)
    if end == "commit":
        transaction.commit()
    elif end == "rollback":
        transaction.rollback()


def run(command):
    op, name = command["op"], command["name"]
    if op in ("producer", "simple", "push"):
        clients[name] = build(command)
        clients[name].startup()
    elif op == "send":
        send(clients[name], command)
    elif op == "receive":
        for m in clients[name].receive(16, 10) or []:
            report(name, m, m.delivery_attempt)
            if "abandon" not in command:
                clients[name].ack(m)
    elif op == "close":
        clients.pop(name).shutdown()
    else:
        raise ValueError(f"unknown command {command}")


def answer(line):
    command = dict(field.split("=", 1) for field in line.rstrip("\n").split("\t"))
    failure = ""
    try:
        run(command)
    except Exception as e:  # noqa: BLE001 - the test judges every failure
        failure = " ".join(f"{type(e).__name__}: {e}".split())
    say("done", command["id"], failure)


if __name__ == "__main__":
    for line in sys.stdin:
        threading.Thread(target=answer, args=(line,)).start()
    os._exit(0)
