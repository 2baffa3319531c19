<?xml version="1.0" encoding="UTF-8"?>
<!-- The real broker and client of a line, and WireDriver, which sends and consumes with that client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>wire53</artifactId>
  <properties><shared.sources>commands</shared.sources></properties>
  <build><sourceDirectory>../wire49/src/main/java</sourceDirectory></build>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>5.3.3</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-client</artifactId><version>5.3.3</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-namesrv</artifactId><version>5.3.3</version></dependency>
  </dependencies>
</project>
