// Runs canal's parser with the properties of an instance: java Canal.java FILE.properties
// Prints each row change as a line of JSON, in the shape that Debezium uses. All values are strings.
import module java.base;
import com.alibaba.fastjson2.JSON;
import com.alibaba.otter.canal.common.AbstractCanalLifeCycle;
import com.alibaba.otter.canal.filter.aviater.AviaterRegexFilter;
import com.alibaba.otter.canal.parse.inbound.mysql.MysqlEventParser;
import com.alibaba.otter.canal.parse.index.MemoryLogPositionManager;
import com.alibaba.otter.canal.parse.support.AuthenticationInfo;
import com.alibaba.otter.canal.protocol.CanalEntry.*;
import com.alibaba.otter.canal.sink.CanalEventSink;

public class Canal extends AbstractCanalLifeCycle implements CanalEventSink<List<Entry>> {
    static Map<String, String> row(List<Column> columns) {
        Map<String, String> row = new HashMap<>();
        columns.forEach(column -> row.put(column.getName(), column.getIsNull() ? null : column.getValue()));
        return row;
    }

    public boolean sink(List<Entry> entries, InetSocketAddress from, String destination) {
        for (Entry entry : entries) {
            try {
                if (entry.getEntryType() != EntryType.ROWDATA) continue;
                for (RowData data : RowChange.parseFrom(entry.getStoreValue()).getRowDatasList()) {
                    IO.println(JSON.toJSONString(Map.of(
                        "source", Map.of("table", entry.getHeader().getTableName()), "op", "change",
                        "before", row(data.getBeforeColumnsList()), "after", row(data.getAfterColumnsList()))));
                }
            } catch (IOException error) {
                throw new RuntimeException(error);
            }
        }
        return true;
    }

    public void interrupt() {}

    void main(String[] arguments) throws Exception {
        Properties p = new Properties();
        p.load(new FileReader(arguments[0]));
        String[] address = p.getProperty("canal.instance.master.address").split(":");
        MysqlEventParser parser = new MysqlEventParser();
        parser.setDestination("inventory");
        parser.setMasterInfo(new AuthenticationInfo(new InetSocketAddress(address[0], Integer.parseInt(address[1])),
            p.getProperty("canal.instance.dbUsername"), p.getProperty("canal.instance.dbPassword")));
        parser.setIsGTIDMode(Boolean.parseBoolean(p.getProperty("canal.instance.gtidon")));
        parser.setEventFilter(new AviaterRegexFilter("inventory\\..*"));
        MemoryLogPositionManager positions = new MemoryLogPositionManager();
        positions.start();
        parser.setLogPositionManager(positions);
        parser.setEventSink(this);
        parser.start();
    }
}
