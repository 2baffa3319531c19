<?xml version="1.0" encoding="UTF-8"?>
<!-- The real proxy, which can also run a broker in its process. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>proxy53</artifactId>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-proxy</artifactId><version>5.3.3</version></dependency>
  </dependencies>
</project>
