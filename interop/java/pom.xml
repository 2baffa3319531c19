<?xml version="1.0" encoding="UTF-8"?>
<!--
  Programs that embed the real DefaultMessageStore, for the tests in the folder above. One call of "mvn package" builds
  all three lines; each module leaves its classes and a file "classpath" in ${build.root}/<module>/.
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>rocketstore.interop</groupId>
  <artifactId>parent</artifactId>
  <version>1</version>
  <packaging>pom</packaging>

  <modules>
    <module>driver</module>
    <module>grpc50</module>
    <module>grpc52</module>
    <module>line31</module>
    <module>line49</module>
    <module>line53</module>
    <module>proxy53</module>
    <module>spring22</module>
    <module>spring23</module>
    <module>wire31</module>
    <module>wire44</module>
    <module>wire49</module>
    <module>wire53</module>
    <module>wire55</module>
  </modules>

  <properties>
    <build.root>${maven.multiModuleProjectDirectory}/target</build.root>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <maven.compiler.release>25</maven.compiler.release>
    <!-- A folder beside the modules, whose sources a module compiles with its own: "apache" or "commands". -->
    <shared.sources>none</shared.sources>
  </properties>

  <build>
    <directory>${build.root}/${project.artifactId}</directory>
    <pluginManagement>
      <plugins>
        <plugin>
          <groupId>org.apache.maven.plugins</groupId><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version>
          <configuration>
            <compileSourceRoots>
              <root>${project.build.sourceDirectory}</root>
              <root>${project.basedir}/../${shared.sources}/src/main/java</root>
            </compileSourceRoots>
          </configuration>
        </plugin>
        <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
        <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-jar-plugin</artifactId><version>3.5.1</version></plugin>
        <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-surefire-plugin</artifactId><version>3.7.0</version></plugin>
      </plugins>
    </pluginManagement>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>build-classpath</goal></goals>
            <configuration><outputFile>${project.build.directory}/classpath</outputFile></configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
