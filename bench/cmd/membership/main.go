// Command membership compares httpgossip with hashicorp/memberlist. It runs one cluster per
// library, side by side, as real processes on loopback. It counts false alarms while all CPUs are
// saturated and while a member is paused, then measures how long it takes all survivors to detect a
// crash. It takes about two minutes and requires Unix.
//
//	go -C bench run ./cmd/membership
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

var (
	size    = flag.Int("n", 5, "members of each cluster, at least 2")
	load    = flag.Duration("load", 30*time.Second, "time for which all processors are busy")
	crashes = flag.Int("crashes", 5, "number of crashes, at least 1")
	role    = flag.String("role", "", "run as a child process")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if *role != "" {
		child(*role, flag.Args())
		return
	}
	if *size < 2 || *crashes < 1 {
		log.Fatalf("membership: -n is %d and -crashes %d, want at least 2 and 1", *size, *crashes)
	}
	clusters := []*cluster{{library: "httpgossip"}, {library: "memberlist"}}
	// row runs a scenario on both clusters concurrently and prints the results.
	row := func(title string, do func(c *cluster) string) {
		var results [2]string
		var running sync.WaitGroup
		for i, c := range clusters {
			running.Go(func() { results[i] = do(c) })
		}
		running.Wait()
		fmt.Printf("| %s | %s | %s |\n", title, results[0], results[1])
	}
	row(fmt.Sprint(*size, " members"), func(c *cluster) string {
		for range *size {
			c.add()
		}
		return c.library
	})
	fmt.Println("|---|---|---|")

	var hogs []*exec.Cmd
	for range 8 * runtime.NumCPU() {
		hog, _ := spawn("hog")
		hogs = append(hogs, hog)
	}
	row(fmt.Sprintf("false alarms in %v with 8 busy processes for each processor", *load), func(c *cluster) string {
		return c.alarmsDuring(func() { time.Sleep(*load) })
	})
	for _, hog := range hogs {
		kill(hog)
	}
	for _, pause := range []time.Duration{3 * time.Second, 5 * time.Second, 8 * time.Second} {
		row(fmt.Sprint("false alarms for a pause of ", pause), func(c *cluster) string {
			return c.alarmsDuring(func() {
				check(c.members[1].Process.Signal(syscall.SIGSTOP))
				time.Sleep(pause)
				check(c.members[1].Process.Signal(syscall.SIGCONT))
				time.Sleep(2 * time.Second)
			})
		})
	}
	row("all know of a crash after (min, median, max)", func(c *cluster) string {
		var took []float64
		for range *crashes {
			time.Sleep(3 * time.Second) // wait for the newest member to become established
			took = append(took, c.crash().Seconds())
			c.add()
		}
		slices.Sort(took)
		return fmt.Sprintf("%.1f, %.1f, %.1f s", took[0], took[len(took)/2], took[len(took)-1])
	})
	for _, c := range clusters {
		for _, m := range c.members {
			kill(m.Cmd)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Print("membership: ", err)
		os.Exit(1) // the children exit when their stdin is closed
	}
}
