package peer;

import java.time.Duration;
import java.time.Instant;
import java.time.YearMonth;
import java.time.ZoneOffset;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.Stores;
import org.apache.kafka.streams.state.WindowStore;

/**
 * The meter of benchmarks/one_process.py: each id once, a price, results by minute, and running totals by month.
 *
 * <p>The arguments are the prefix of its topics, and the settings as JSON.
 */
public final class SmallTeam {
    private static final String IDS = "ids";
    private static final Duration IDS_KEPT = Duration.ofDays(35);
    private static final long CENTS_PER_TOKEN = 2;

    record Usage(String id, long time, String customer, long tokens) {}

    private SmallTeam() {}

    public static void main(String[] args) throws Exception {
        var usage = Json.serde(Usage.class);
        var builder = new StreamsBuilder();
        builder.addStateStore(Stores.windowStoreBuilder(
                Stores.persistentWindowStore(IDS, IDS_KEPT, IDS_KEPT, false), Serdes.String(), Serdes.Long()));
        KStream<String, Usage> events = builder.stream(
                        args[0] + ".usage",
                        Consumed.with(Serdes.String(), usage)
                                .withTimestampExtractor((record, previous) -> ((Usage) record.value()).time()))
                .selectKey((key, event) -> event.customer())
                .repartition(Repartitioned.with(Serdes.String(), usage))
                .processValues(FirstOfId::new, IDS);

        var totals = Produced.with(Serdes.String(), Json.serde(Total.class));
        events.groupByKey(Grouped.with(Serdes.String(), usage))
                .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofSeconds(5)))
                .aggregate(Total::new, SmallTeam::add, Materialized.with(Serdes.String(), Total.SERDE))
                .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
                .toStream()
                .map((window, total) -> KeyValue.pair(window.toString(), total))
                .to(args[0] + ".minutely", totals);
        // Kafka Streams has no calendar windows, so the month is a part of the key.
        events.groupBy((customer, event) -> customer + " " + month(event), Grouped.with(Serdes.String(), usage))
                .aggregate(Total::new, SmallTeam::add, Materialized.with(Serdes.String(), Total.SERDE))
                .toStream()
                .to(args[0] + ".monthly", totals);

        var streams = new KafkaStreams(builder.build(), Main.JSON.readValue(args[1], Properties.class));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static Total add(String key, Usage event, Total total) {
        return total.plus(event.tokens() * CENTS_PER_TOKEN);
    }

    private static YearMonth month(Usage event) {
        return YearMonth.from(Instant.ofEpochMilli(event.time()).atOffset(ZoneOffset.UTC));
    }

    private static final class FirstOfId extends ContextualFixedKeyProcessor<String, Usage, Usage> {
        @Override
        public void process(FixedKeyRecord<String, Usage> record) {
            WindowStore<String, Long> ids = context().getStateStore(IDS);
            Usage event = record.value();
            if (ids.fetch(event.id(), event.time()) == null) {
                ids.put(event.id(), 0L, event.time());
                context().forward(record);
            }
        }
    }
}
