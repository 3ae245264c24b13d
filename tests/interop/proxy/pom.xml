<?xml version="1.0" encoding="UTF-8"?>
<!-- The Proxy, or with other properties its gRPC client. They cannot share a class path. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>raft-namesrv</groupId>
  <artifactId>interop-proxy</artifactId>
  <version>0</version>
  <properties>
    <rocketmq.artifact>rocketmq-proxy</rocketmq.artifact>
    <rocketmq.version>5.5.1</rocketmq.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>${rocketmq.artifact}</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
  </dependencies>
</project>
