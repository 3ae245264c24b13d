<?xml version="1.0" encoding="UTF-8"?>
<configuration>
  <appender name="file" class="org.apache.rocketmq.logging.ch.qos.logback.core.FileAppender">
    <file>target/rocketmq.log</file>
    <encoder>
      <pattern>%d %-5p %m%n</pattern>
    </encoder>
  </appender>
  <root level="WARN">
    <appender-ref ref="file"/>
  </root>
</configuration>
