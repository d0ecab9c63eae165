// Queries a customer's database through the SOCKS5 port of piko forward.
// The credentials come from PGUSER, PGPASSWORD and PGDATABASE.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"golang.org/x/net/proxy"
)

func connect(ctx context.Context, customer string) (*pgx.Conn, error) {
	address := "127.0.0.1:" + cmp.Or(os.Getenv("SOCKS_PORT"), "1080")
	socks, err := proxy.SOCKS5("tcp", address, nil, proxy.Direct)
	if err != nil {
		return nil, err
	}
	config, err := pgx.ParseConfig("host=db")
	if err != nil {
		return nil, err
	}
	config.DialFunc = socks.(proxy.ContextDialer).DialContext
	// Skip DNS: the forward selects the endpoint and the tenant by this name.
	config.LookupFunc = func(context.Context, string) ([]string, error) {
		return []string{"db." + customer + ".piko"}, nil
	}
	return pgx.ConnectConfig(ctx, config)
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: go run . <customer> <sql>")
	}
	ctx := context.Background()
	conn, err := connect(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	var value any
	if err := conn.QueryRow(ctx, os.Args[2]).Scan(&value); err != nil {
		log.Fatal(err)
	}
	fmt.Println(value)
}
