<?xml version="1.0" encoding="UTF-8"?>
<!--
  Builds surecount's jar, and fetches the jars that the apache-flink wheel lacks. All JVM versions are set here.

    mvn -B -q -f java/pom.xml package -Dflink.home=FOLDER

  FOLDER is the Python package pyflink, which has Flink's own jars.

  target/broker/   a Kafka broker with its dependencies, for local stacks and tests
  target/flink/    jars that every Flink process and the client need besides the wheel's lib/: surecount's own (src/),
                   Flink's Kafka connector, and the zstd library that the connector lacks
  target/plugins/  Flink's plugin for S3, for the Flink that `surecount serve` runs. Hadoop's fails on Java 25
-->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>surecount</groupId>
  <artifactId>surecount-flink</artifactId>
  <!-- The layout version of the bytes that Java and Python exchange (RecordBatchLayout.VERSION), then a revision.
       Raise the revision, also in surecount/cluster/flink/job_jars.py, when jobs rely on something new in the jar. -->
  <version>7.5</version>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The jar travels with a job to its cluster, and Flink's own images have Java 17. -->
    <maven.compiler.release>17</maven.compiler.release>
    <kafka.version>4.4.0</kafka.version>
    <kafka.scala.version>2.13</kafka.scala.version>
    <!-- The version of the apache-flink package. -->
    <flink.version>2.4.0</flink.version>
    <!-- Of the jars that the package lacks: the test harness and the plugin for S3. -->
    <flink.extras.version>2.3.0</flink.extras.version>
    <!-- The part after the dash is the oldest Flink that the connector supports. -->
    <flink.connector.kafka.version>5.1.0-2.3</flink.connector.kafka.version>
    <!-- The version with which the broker was built. The connector's client uses it, too. -->
    <zstd.version>1.5.7-17</zstd.version>
    <log4j.version>2.26.1</log4j.version>
    <junit.version>6.1.3</junit.version>
    <maven.compiler.plugin.version>3.16.0</maven.compiler.plugin.version>
    <maven.dependency.plugin.version>3.11.0</maven.dependency.plugin.version>
    <maven.jar.plugin.version>3.5.1</maven.jar.plugin.version>
    <maven.resources.plugin.version>3.5.0</maven.resources.plugin.version>
    <maven.surefire.plugin.version>3.7.0</maven.surefire.plugin.version>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.apache.logging.log4j</groupId>
        <artifactId>log4j-bom</artifactId>
        <version>${log4j.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
      <dependency>
        <groupId>com.github.luben</groupId>
        <artifactId>zstd-jni</artifactId>
        <version>${zstd.version}</version>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_${kafka.scala.version}</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-tools</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <!-- Binds slf4j 1.7 to log4j 2. Kafka has it in its release archive, but not as a dependency. -->
    <dependency>
      <groupId>org.apache.logging.log4j</groupId>
      <artifactId>log4j-slf4j-impl</artifactId>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-sql-connector-kafka</artifactId>
      <version>${flink.connector.kafka.version}</version>
      <scope>provided</scope>
    </dependency>
    <!-- The very jars that the jobs run on. They contain their dependencies. -->
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-dist</artifactId>
      <version>${flink.version}</version>
      <scope>system</scope>
      <systemPath>${flink.home}/lib/flink-dist-${flink.version}.jar</systemPath>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-python</artifactId>
      <version>${flink.version}</version>
      <scope>system</scope>
      <systemPath>${flink.home}/opt/flink-python-${flink.version}.jar</systemPath>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-table-api-java-uber</artifactId>
      <version>${flink.version}</version>
      <scope>system</scope>
      <systemPath>${flink.home}/lib/flink-table-api-java-uber-${flink.version}.jar</systemPath>
    </dependency>
    <!-- Flink's test harness for operators. Its dependencies are listed above. -->
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-runtime</artifactId>
      <version>${flink.extras.version}</version>
      <type>test-jar</type>
      <scope>test</scope>
      <exclusions>
        <exclusion>
          <groupId>*</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-test-utils-junit</artifactId>
      <version>${flink.extras.version}</version>
      <scope>test</scope>
      <exclusions>
        <exclusion>
          <groupId>*</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>${junit.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <resources>
      <resource>
        <directory>../surecount/_util</directory>
        <targetPath>surecount</targetPath>
        <includes>
          <include>private_parts.txt</include>
        </includes>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-resources-plugin</artifactId>
        <version>${maven.resources.plugin.version}</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>${maven.compiler.plugin.version}</version>
        <configuration>
          <failOnWarning>true</failOnWarning>
          <!-- Do not run log4j's annotation processor, which is for plugins. -->
          <proc>none</proc>
          <showWarnings>true</showWarnings>
          <compilerArgs>
            <!-- Beam's copy of gRPC names annotations that no jar has. -->
            <arg>-Xlint:all,-classfile</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>${maven.surefire.plugin.version}</version>
        <configuration>
          <!-- The tests take about 10 s. Without a limit, a test that hangs would block its group. -->
          <forkedProcessTimeoutInSeconds>300</forkedProcessTimeoutInSeconds>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-jar-plugin</artifactId>
        <version>${maven.jar.plugin.version}</version>
        <configuration>
          <outputDirectory>${project.build.directory}/flink</outputDirectory>
          <archive>
            <manifestEntries>
              <Premain-Class>surecount.FatalErrors</Premain-Class>
              <Can-Retransform-Classes>true</Can-Retransform-Classes>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>${maven.dependency.plugin.version}</version>
        <executions>
          <execution>
            <id>broker</id>
            <phase>package</phase>
            <goals><goal>copy-dependencies</goal></goals>
            <configuration>
              <includeScope>runtime</includeScope>
              <outputDirectory>${project.build.directory}/broker</outputDirectory>
            </configuration>
          </execution>
          <execution>
            <id>flink</id>
            <phase>package</phase>
            <goals><goal>copy</goal></goals>
            <configuration>
              <!-- Listed one by one, since Flink's jars contain their dependencies. Without flink-shaded-zookeeper-3:
                   flink-dist has it, and an older version would take precedence
                   (docs/internals/decisions/0009-high-availability.md). -->
              <artifactItems>
                <artifactItem>
                  <groupId>org.apache.flink</groupId>
                  <artifactId>flink-sql-connector-kafka</artifactId>
                  <version>${flink.connector.kafka.version}</version>
                </artifactItem>
                <artifactItem>
                  <groupId>com.github.luben</groupId>
                  <artifactId>zstd-jni</artifactId>
                  <version>${zstd.version}</version>
                </artifactItem>
              </artifactItems>
              <outputDirectory>${project.build.directory}/flink</outputDirectory>
            </configuration>
          </execution>
          <execution>
            <id>plugins</id>
            <phase>package</phase>
            <goals><goal>copy</goal></goals>
            <configuration>
              <artifactItems>
                <artifactItem>
                  <groupId>org.apache.flink</groupId>
                  <artifactId>flink-s3-fs-native</artifactId>
                  <version>${flink.extras.version}</version>
                </artifactItem>
              </artifactItems>
              <outputDirectory>${project.build.directory}/plugins/s3-fs-native</outputDirectory>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
