package demo;

import com.google.protobuf.Empty;
import com.google.protobuf.StringValue;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.MethodDescriptor;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.stub.ClientCalls;
import net.devh.boot.grpc.client.inject.GrpcClient;
import org.springframework.boot.CommandLineRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Sends its pod's address to an instance of `orders`, ten times a second. */
@SpringBootApplication
public class App implements CommandLineRunner {
  @GrpcClient("orders")
  private Channel orders;

  @Override
  public void run(String... args) throws InterruptedException {
    var method = MethodDescriptor
        .newBuilder(ProtoUtils.marshaller(StringValue.getDefaultInstance()), ProtoUtils.marshaller(Empty.getDefaultInstance()))
        .setType(MethodDescriptor.MethodType.UNARY)
        .setFullMethodName("demo.Orders/Call")
        .build();

    while (true) {
      try {
        ClientCalls.blockingUnaryCall(orders, method, CallOptions.DEFAULT, StringValue.of(System.getenv("POD_IP")));
      } catch (StatusRuntimeException error) {
        System.out.println(error.getMessage());
      }
      Thread.sleep(100);
    }
  }

  public static void main(String[] args) {
    SpringApplication.run(App.class, args);
  }
}
