import com.ecwid.consul.v1.ConsulClient;

/** Writes with the client of Spring Cloud Consul 4 to the given URL and port. Prints one line per request. */
public class Writer {
  public static void main(String[] args) throws InterruptedException {
    ConsulClient client = new ConsulClient(args[0], Integer.parseInt(args[1]));
    for (;; Thread.sleep(50)) {
      long start = System.nanoTime();
      try {
        client.setKVValue("java", "1", System.getenv("CONSUL_HTTP_TOKEN"), null);
        System.out.println("ok " + (System.nanoTime() - start) / 1_000_000);
      } catch (RuntimeException error) {
        System.out.println("failed " + error);
      }
    }
  }
}
