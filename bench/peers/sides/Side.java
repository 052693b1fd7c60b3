import com.sun.management.OperatingSystemMXBean;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/** The commands that process.go sends, for the sides that run in a JVM. */
final class Side {
  record Job(String id, String work, Path dir, String brokers, Duration commit) {}

  interface Starter {
    /** Starts a job, and returns what stops it. */
    AutoCloseable start(Job job) throws Exception;
  }

  /** What the command "commit" does. */
  static Runnable commit = () -> {};

  private Side() {}

  static void serve(Starter starter) {
    PrintStream replies = System.out;
    System.setOut(System.err);
    OperatingSystemMXBean os = ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
    try (BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
      List<Path> compilers = compilers();
      AutoCloseable running = () -> {};
      for (String line; (line = commands.readLine()) != null; ) {
        String[] w = line.split("\t");
        if (w[0].equals("start")) {
          running = starter.start(new Job(w[1], w[2], Path.of(w[3]), w[4], Duration.ofMillis(Long.parseLong(w[5]))));
        } else if (w[0].equals("commit")) {
          commit.run();
        } else if (w[0].equals("stop")) {
          running.close();
          System.gc(); // the next job does not pay for this one's garbage
        }
        long ns = os.getProcessCpuTime();
        for (Path compiler : compilers) {
          ns -= Long.parseLong(Files.readString(compiler).split(" ")[0]);
        }
        replies.println(ns);
      }
    } catch (Throwable e) {
      fail(e);
    }
    Runtime.getRuntime().halt(0);
  }

  /**
   * Returns the files that begin with the time of the JIT compiler's threads; only Linux has them. These threads
   * stay busy for minutes, but cost a job of days nothing, so their time does not count.
   */
  private static List<Path> compilers() throws IOException {
    List<Path> files = new ArrayList<>();
    for (File thread : Objects.requireNonNullElse(new File("/proc/self/task").listFiles(), new File[0])) {
      Path times = thread.toPath().resolve("schedstat");
      if (Files.exists(times) && Files.readString(times.resolveSibling("comm")).contains("CompilerThre")) {
        files.add(times);
      }
    }
    return files;
  }

  /** Ends the process with the first cause of an error as its last words. */
  static void fail(Throwable e) {
    while (e.getCause() != null) {
      e = e.getCause();
    }
    System.err.println(e);
    Runtime.getRuntime().halt(1);
  }
}
