<?xml version="1.0" encoding="UTF-8"?>
<!-- A Spring Boot application. This starter brings client 5.0.0. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>spring22</artifactId>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-spring-boot-starter</artifactId><version>2.2.3</version></dependency>
  </dependencies>
</project>
