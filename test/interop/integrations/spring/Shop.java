package shop;

import java.util.List;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.context.ApplicationContext;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;

/** An ordinary Spring Cloud application that reports what it has read from Consul. */
@SpringBootApplication
public class Shop {
  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  @RestController
  @RefreshScope
  static class Settings {
    @Value("${greeting}")
    String greeting;

    @GetMapping("/greeting")
    public String greeting() {
      return greeting;
    }
  }

  @RestController
  record Services(DiscoveryClient discovery, ApplicationContext context) {
    @GetMapping("/instances/{service}")
    List<Integer> ports(@PathVariable("service") String service) {
      return discovery.getInstances(service).stream().map(ServiceInstance::getPort).toList();
    }

    /** Changes the application's health, which its heartbeat reports. */
    @PutMapping("/readiness/{state}")
    void setReadiness(@PathVariable("state") ReadinessState state) {
      AvailabilityChangeEvent.publish(context, state);
    }
  }
}
