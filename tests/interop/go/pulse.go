package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// pulse does what Pulse.java does, until it is killed.
func pulse(nameservers []string, topic, group string) error {
	report := func(what, key string, detail any) { fmt.Println(what, time.Now().UnixMilli(), key, detail) }
	_, err := startConsumer(nameservers, topic, group, func(m *primitive.MessageExt) { report("received", string(m.Body), m.Queue.QueueId) })
	if err != nil {
		return err
	}
	p, err := startProducer(nameservers)
	if err != nil {
		return err
	}
	for number := 0; ; number++ {
		key := strconv.Itoa(number)
		result, err := p.SendSync(context.Background(), primitive.NewMessage(topic, []byte(key)))
		switch {
		case err != nil:
			report("failed", key, err)
		case result.Status != primitive.SendOK:
			report("failed", key, result.Status)
		default:
			report("sent", key, result.OffsetMsgID)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
