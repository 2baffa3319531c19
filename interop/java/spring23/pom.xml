<?xml version="1.0" encoding="UTF-8"?>
<!-- The application of spring22 with a newer starter. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>spring23</artifactId>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-spring-boot-starter</artifactId><version>2.3.6</version></dependency>
  </dependencies>
  <build><sourceDirectory>../spring22/src/main/java</sourceDirectory></build>
</project>
