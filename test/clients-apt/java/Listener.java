import com.rabbitmq.client.*;
import java.util.*;

/**
 * Listens to amq.fanout with the defaults of the Java client, and prints each new body once. The arguments are the name of
 * its exclusive queue, which may be empty, and the hosts. It begins at the first host, and recovers at any of them.
 */
public class Listener {
  public static void main(String[] args) throws Exception {
    List<Address> addresses = new ArrayList<>(List.of(new Address(args[1])));
    Connection connection = new ConnectionFactory().newConnection((AddressResolver) () -> new ArrayList<>(addresses));
    for (int i = 2; i < args.length; i++) addresses.add(new Address(args[i]));
    Channel channel = connection.createChannel();
    String queue = channel.queueDeclare(args[0], false, true, true, null).getQueue();
    channel.queueBind(queue, "amq.fanout", "");
    Set<String> seen = Collections.synchronizedSet(new HashSet<>());
    channel.basicConsume(queue, true, (tag, delivery) -> {
      String body = new String(delivery.getBody());
      if (seen.add(body)) System.out.println(body);
    }, tag -> System.out.println("cancelled"));
    Thread.currentThread().join();
  }
}
