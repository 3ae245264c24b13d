<?xml version="1.0" encoding="UTF-8"?>
<!-- Names the RocketMQ jars that the interop test runs; scripts/interop.sh asks Maven for their class path. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>raft-namesrv</groupId>
  <artifactId>interop</artifactId>
  <version>0</version>
  <properties>
    <rocketmq.version>5.5.1</rocketmq.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-broker</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
  </dependencies>
  <profiles>
    <!-- The reference: Java's own nameserver and controller. Of 5.1.3, only the broker is needed. -->
    <profile>
      <id>nameserver</id>
      <activation>
        <property>
          <name>rocketmq.version</name>
          <value>!5.1.3</value>
        </property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-namesrv</artifactId>
          <version>${rocketmq.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
