<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>rocketstore.interop</groupId><artifactId>parent</artifactId><version>1</version></parent>
  <artifactId>line53</artifactId>
  <properties><shared.sources>apache</shared.sources></properties>
  <dependencies>
    <dependency><groupId>rocketstore.interop</groupId><artifactId>driver</artifactId><version>1</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-store</artifactId><version>5.3.3</version></dependency>
  </dependencies>
</project>
