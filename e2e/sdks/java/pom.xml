<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.trilby</groupId>
  <artifactId>sdk-test</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.dapr</groupId>
      <artifactId>dapr-sdk-workflows</artifactId>
      <version>1.16.1</version>
    </dependency>
  </dependencies>
</project>
