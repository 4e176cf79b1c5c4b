// The redigo program of scripts/check-clients. Its arguments are the ports of a single Redis, a Redis Cluster and a
// sentinel, and the master's name.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/FZambia/sentinel"
	"github.com/gomodule/redigo/redis"
	"github.com/mna/redisc"
)

var patience = redis.DialReadTimeout(time.Minute)

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(what string, found any, wanted string) {
	if text := fmt.Sprint(found); text != wanted {
		log.Panicf("%s is %s instead of %s", what, text, wanted)
	}
}

func dial(address string) (redis.Conn, error) { return redis.Dial("tcp", address, patience) }

// useData gets each connection from connect, for keys with the tag {k}.
func useData(connect func() redis.Conn) {
	client, other := connect(), connect()
	defer client.Close()
	defer other.Close()

	must(client.Do("WATCH", "{k}balance"))
	must(other.Do("SET", "{k}balance", 5))
	client.Send("MULTI")
	client.Send("INCR", "{k}balance")
	expect("a transaction after a conflict", must(client.Do("EXEC")), "<nil>")
	script := redis.NewScript(1, "return redis.call('INCRBY', KEYS[1], ARGV[1])")
	expect("a script's result", must(script.Do(client, "{k}balance", 2)), "7")

	client.Send("BLPOP", "{k}jobs", 30)
	client.Flush()
	must(other.Do("RPUSH", "{k}jobs", "one"))
	expect("a blocking pop", must(redis.Strings(client.Receive())), "[{k}jobs one]")

	subscriber := redis.PubSubConn{Conn: client}
	subscriber.Subscribe("news")
	expect("the confirmation", subscriber.Receive(), "{subscribe news 1}")
	must(other.Do("PUBLISH", "news", "hello"))
	expect("the message", string(subscriber.Receive().(redis.Message).Data), "hello")
}

func useSentinel(address, name string) {
	sentinels := &sentinel.Sentinel{Addrs: []string{address}, MasterName: name, Dial: dial}
	master := must(sentinels.MasterAddr())
	expect("the discovery of other sentinels", sentinels.Discover(), "<nil>")
	expect("whether there are replicas", len(must(sentinels.Slaves())) > 0, "true")
	expect("whether the master calls itself so", sentinel.TestRole(must(dial(master)), "master"), "true")
	useData(func() redis.Conn { return must(dial(master)) })
}

func useCluster(address string) {
	cluster := &redisc.Cluster{StartupNodes: []string{address}, DialOptions: []redis.DialOption{patience}}
	expect("the error of reading the slots", cluster.Refresh(), "<nil>")
	useData(func() redis.Conn {
		connection := cluster.Get()
		expect("the error of binding", redisc.BindConn(connection, "{k}"), "<nil>")
		return connection
	})
	// One connection follows MOVED from master to master.
	following := must(redisc.RetryConn(cluster.Get(), 5, 100*time.Millisecond))
	for number := 0; number < 20; number++ {
		expect("a counter", must(following.Do("INCR", fmt.Sprint("counter:", number))), "1")
	}
	_, err := following.Do("MGET", "a", "b")
	expect("whether two slots are refused", redisc.IsCrossSlot(err), "true")
}

func main() {
	const host = "127.0.0.1:"
	single := &redisc.Cluster{StartupNodes: []string{host + os.Args[1]}}
	expect("whether a single server is refused as a cluster", single.Refresh() != nil, "true")
	useData(func() redis.Conn { return must(dial(host + os.Args[1])) })
	useCluster(host + os.Args[2])
	useSentinel(host+os.Args[3], os.Args[4])
}
