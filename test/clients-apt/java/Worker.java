import com.rabbitmq.client.*;

/**
 * Consumes from queues on one channel with a global prefetch of 4, and prints the queue of each job. The arguments are
 * the port, the milliseconds that a job takes, and the queues.
 */
public class Worker {
  public static void main(String[] args) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setHost("127.0.0.1");
    factory.setPort(Integer.parseInt(args[0]));
    Channel channel = factory.newConnection().createChannel();
    channel.basicQos(4, true);
    for (int i = 2; i < args.length; i++) {
      channel.basicConsume(args[i], false, (tag, delivery) -> {
        System.out.println(delivery.getEnvelope().getRoutingKey());
        try {
          Thread.sleep(Long.parseLong(args[1]));
        } catch (InterruptedException e) {
          return;
        }
        channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
      }, tag -> {});
    }
  }
}
