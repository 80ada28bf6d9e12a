// Runs a Flink CDC job in this process, and prints each change as a line of JSON.
// The test puts the guide's builder in place of BUILDER. An argument is the start time, in milliseconds since 1970.
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.cdc.connectors.mysql.source.MySqlSource;
import org.apache.flink.cdc.connectors.mysql.table.StartupOptions;
import org.apache.flink.cdc.debezium.JsonDebeziumDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

void main(String[] arguments) throws Exception {
    MySqlSource<String> source = BUILDER
        .startupOptions(arguments.length > 0 ? StartupOptions.timestamp(Long.parseLong(arguments[0]))
                                             : StartupOptions.initial())
        .splitSize(500).deserializer(new JsonDebeziumDeserializationSchema()).build();
    StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(2);
    flink.enableCheckpointing(1000);
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), "inventory").print().setParallelism(1);
    flink.execute();
}
