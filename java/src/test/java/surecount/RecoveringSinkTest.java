package surecount;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Properties;
import org.apache.flink.connector.kafka.sink.internal.FlinkKafkaInternalProducer;
import org.apache.flink.kafka.shaded.org.apache.kafka.clients.producer.internals.TransactionManager;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.Test;

/** {@code tests/cluster/test_transactions.py} restarts a job with this sink. */
class RecoveringSinkTest {

    @Test
    void aProducerCanRepeatACommitOfVersion2() throws Exception {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", "localhost:1");
        properties.put("key.serializer", ByteArraySerializer.class.getName());
        properties.put("value.serializer", ByteArraySerializer.class.getName());
        try (var producer = new FlinkKafkaInternalProducer<byte[], byte[]>(properties, "id")) {
            producer.resumeTransaction(1, (short) 2);
            RecoveringSink.useVersion2(producer);
            assertTrue(Internals.<TransactionManager>get(producer, "transactionManager").isTransactionV2Enabled());
        }
    }
}
