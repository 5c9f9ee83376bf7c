// An Asynq server runs plain tasks, and one that fails once and is retried. The Inspector reports the queue before and
// after that, with the memory that its script samples by MEMORY USAGE.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/hibiken/asynq"
)

const plainTasks = 20
const payloadBytes = 1000

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func handle(ctx context.Context, task *asynq.Task) error {
	retries, _ := asynq.GetRetryCount(ctx)
	if task.Type() == "flaky" && retries == 0 {
		return errors.New("not yet")
	}
	_, err := fmt.Fprintf(task.ResultWriter(), "attempt %d", retries+1)
	return err
}

func main() {
	queue := os.Args[1]
	redis := must(asynq.ParseRedisURI(os.Getenv("REDIS")))
	client, inspector := asynq.NewClient(redis), asynq.NewInspector(redis)
	options := []asynq.Option{asynq.Queue(queue), asynq.Retention(time.Hour)}
	payload := []byte(strings.Repeat("x", payloadBytes))
	for range plainTasks {
		must(client.Enqueue(asynq.NewTask("plain", payload), options...))
	}
	flaky := must(client.Enqueue(asynq.NewTask("flaky", nil), options...))

	info := must(inspector.GetQueueInfo(queue))
	// The figure is extrapolated from a sample of the tasks.
	if info.Pending != plainTasks+1 || info.MemoryUsage < plainTasks*payloadBytes/2 {
		log.Fatalf("the waiting queue is %+v", info)
	}

	server := asynq.NewServer(redis, asynq.Config{
		Queues:                   map[string]int{queue: 1},
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return 0 },
		DelayedTaskCheckInterval: 100 * time.Millisecond,
		LogLevel:                 asynq.ErrorLevel,
	})
	if err := server.Start(asynq.HandlerFunc(handle)); err != nil {
		log.Fatal(err)
	}
	for info.Completed <= plainTasks {
		time.Sleep(50 * time.Millisecond)
		info = must(inspector.GetQueueInfo(queue))
	}
	server.Shutdown()

	if info.Size != plainTasks+1 || info.ProcessedTotal != plainTasks+2 || info.FailedTotal != 1 {
		log.Fatalf("the finished queue is %+v", info)
	}
	if task := must(inspector.GetTaskInfo(queue, flaky.ID)); string(task.Result) != "attempt 2" {
		log.Fatalf("the retried task is %+v", task)
	}
	fmt.Println("passed")
}
