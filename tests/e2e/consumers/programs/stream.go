// Reads the binlog with go-mysql: stream FLAVOUR PORT gtid GTIDS, or stream FLAVOUR PORT position FILE
// Prints the id of each row that is inserted into inventory.journal.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	syncer := replication.NewBinlogSyncer(replication.BinlogSyncerConfig{
		ServerID: uint32(os.Getpid()), Flavor: os.Args[1], Host: "127.0.0.1", Port: uint16(must(strconv.Atoi(os.Args[2]))),
		User: "debezium", Password: "secret", Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	var stream *replication.BinlogStreamer
	if os.Args[3] == "gtid" {
		stream = must(syncer.StartSyncGTID(must(mysql.ParseGTIDSet(os.Args[1], os.Args[4]))))
	} else {
		stream = must(syncer.StartSync(mysql.Position{Name: os.Args[4], Pos: 4}))
	}
	for {
		event, isRows := must(stream.GetEvent(context.Background())).Event.(*replication.RowsEvent)
		if isRows && string(event.Table.Table) == "journal" {
			for _, row := range event.Rows {
				fmt.Println(row[0])
			}
		}
	}
}
