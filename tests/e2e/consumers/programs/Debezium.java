// Runs Debezium's embedded engine: java Debezium.java FILE.properties
// Prints the value of each record as a line of JSON. Ends with status 1 if the connector gives up.
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;

void main(String[] arguments) throws Exception {
    Properties properties = new Properties();
    properties.load(new FileReader(arguments[0]));
    DebeziumEngine.create(Json.class).using(properties)
        .notifying(record -> IO.println(record.value()))
        .using((succeeded, message, error) -> {
            System.err.println(message);
            if (error != null) error.printStackTrace();
            Runtime.getRuntime().halt(1);
        })
        .build().run();
}
