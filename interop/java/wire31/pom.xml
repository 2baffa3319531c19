<?xml version="1.0" encoding="UTF-8"?>
<!-- The real broker and client of a line, and WireDriver, which sends and consumes with that client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>wire31</artifactId>
  <properties><shared.sources>commands</shared.sources></properties>
  <dependencies>
    <dependency><groupId>com.alibaba.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>3.1.4</version></dependency>
    <dependency><groupId>com.alibaba.rocketmq</groupId><artifactId>rocketmq-client</artifactId><version>3.1.4</version></dependency>
  </dependencies>
</project>
