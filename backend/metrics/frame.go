package metrics

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// A Topic names one table of numbers.
type Topic string

// All topics.
const (
	Cluster Topic = "cluster" // one row: the nodes' totals
	Nodes   Topic = "nodes"
	Disks   Topic = "disks"
	Guests  Topic = "vms"
	Volumes Topic = "volumes" // volumes of running guests
)

// A Frame has the newest values of a topic, in columns. Each column has one value for each of IDs, and so has Age.
type Frame struct {
	At      int64 // Unix milliseconds
	IDs     []string
	Columns map[string][]float64
	Age     []float64 // seconds since the sample that each identifier's values come from
}

// A History has the past values of a topic. Series has a table for each column. For each time in T, a table has one
// value for each of IDs, or NaN if there was none.
type History struct {
	IDs    []string
	T      []int64 // Unix milliseconds
	Series map[string][][]float64
}

// columnsOf lists the columns of a topic, in the order of row.
func columnsOf(t Topic) []string {
	io := []string{"r_iops", "w_iops", "r_bps", "w_bps", "r_lat", "w_lat"}
	switch t {
	case Cluster, Nodes:
		return append([]string{"cpu", "mem_used", "mem_total", "net_rx", "net_tx"}, io...)
	case Disks:
		return append([]string{"used", "size"}, io...)
	case Guests:
		return append([]string{"cpu", "mem_used"}, io...)
	case Volumes:
		return io
	}
	return nil
}

// A row has the values of one identifier.
type row struct {
	id     string
	values []float64
	age    time.Duration
}

func (r Rate) values() []float64 {
	return []float64{
		float64(r.ReadIOPS), float64(r.WriteIOPS), float64(r.ReadBps),
		float64(r.WriteBps), float64(r.ReadLat), float64(r.WriteLat),
	}
}

func hostRow(id string, h Host, r Rate) row {
	return row{id: id, values: append([]float64{
		float64(h.CPU), float64(h.MemUsed), float64(h.MemTotal),
		float64(h.NetRx), float64(h.NetTx),
	}, r.values()...)}
}

// diskRate returns the sum of the rates of a node's disks.
func (s Sample) diskRate() (r Rate) {
	for _, d := range s.Disks {
		r = r.add(d.Rate)
	}
	return r
}

// rows returns the values of one node's sample in a topic.
func (s Sample) rows(t Topic, node model.NodeID) []row {
	switch t {
	case Cluster, Nodes:
		return []row{hostRow(node.String(), s.Host, s.diskRate())}
	case Disks:
		rows := make([]row, 0, len(s.Disks))
		for _, d := range s.Disks {
			values := append([]float64{float64(d.Used), float64(d.Size)}, d.Rate.values()...)
			rows = append(rows, row{id: d.ID.String(), values: values})
		}
		return rows
	case Guests:
		rows := make([]row, 0, len(s.Guests))
		for _, g := range s.Guests {
			values := append([]float64{float64(g.CPU), float64(g.Used)}, g.Rate.values()...)
			rows = append(rows, row{id: g.ID.String(), values: values})
		}
		return rows
	case Volumes:
		rows := make([]row, 0, len(s.Volumes))
		for _, v := range s.Volumes {
			rows = append(rows, row{id: v.ID.String(), values: v.Rate.values()})
		}
		return rows
	}
	return nil
}

// total adds up the samples of several nodes to one row, without an age.
func total(id string, samples []nodeSample) row {
	var h Host
	var r Rate
	var busy float64
	for _, s := range samples {
		h.CPUs += s.Host.CPUs
		busy += float64(s.Host.CPU) * float64(s.Host.CPUs)
		h.MemUsed += s.Host.MemUsed
		h.MemTotal += s.Host.MemTotal
		h.NetRx += s.Host.NetRx
		h.NetTx += s.Host.NetTx
		r = r.add(s.diskRate())
	}
	if h.CPUs > 0 {
		h.CPU = float32(busy / float64(h.CPUs))
	}
	return hostRow(id, h, r)
}

// away is the age from which a node's newest sample no longer describes the node's present state.
const away = 10 * time.Second

// Frame returns the newest values of a topic. A node that was silent for more than ten seconds is left out of
// the totals, disks, guests and volumes. It stays in the list of nodes, with its age.
func (m *Metrics) Frame(t Topic) Frame {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	var rows []row
	var fresh []nodeSample
	var oldest time.Duration
	for node, s := range m.nodes {
		if len(s.samples) == 0 {
			continue
		}
		last, age := s.samples[len(s.samples)-1], now.Sub(s.heard)
		if age > away && t != Nodes {
			continue
		}
		fresh, oldest = append(fresh, nodeSample{node, last}), max(oldest, age)
		for _, r := range last.rows(t, node) {
			r.age = age
			rows = append(rows, r)
		}
	}
	if t == Cluster {
		r := total(m.clusterID(), fresh)
		r.age = oldest
		rows = []row{r}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.age, b.age))
	})
	// Two nodes can have samples of a guest that has just moved. The newer sample counts.
	rows = slices.CompactFunc(rows, func(a, b row) bool { return a.id == b.id })
	return frame(now.UnixMilli(), columnsOf(t), rows)
}

func frame(at int64, columns []string, rows []row) Frame {
	f := Frame{
		At:      at,
		IDs:     make([]string, len(rows)),
		Columns: make(map[string][]float64, len(columns)),
		Age:     make([]float64, len(rows)),
	}
	for c, name := range columns {
		values := make([]float64, len(rows))
		for i, r := range rows {
			values[i] = r.values[c]
		}
		f.Columns[name] = values
	}
	for i, r := range rows {
		f.IDs[i] = r.id
		f.Age[i] = math.Round(max(r.age, 0).Seconds()*10) / 10
	}
	return f
}

// historyMost is the largest number of values in a History: five minutes of some 900 guests.
const historyMost = 1 << 21

// History returns the last seconds of a topic, with one moment per second, oldest first, by this node's clock. If
// another node's clock differs, the values of that node are shifted by the difference. In a large cluster, the history is
// shorter, so that it has at most historyMost values.
func (m *Metrics) History(t Topic, seconds int) History {
	seconds = min(max(seconds, 1), kept)
	end := time.Now().Truncate(interval).UnixMilli()
	start := end - int64(seconds)*1000
	// samples[i] holds the samples of the second that ends at start + (i+1) s.
	samples := make([][]nodeSample, seconds)
	slot := func(sample Sample) int { return int((sample.At-start+999)/1000) - 1 }
	for node, recent := range m.recent() {
		for n, sample := range recent {
			i := slot(sample)
			if sample.At <= start || i >= seconds || n+1 < len(recent) && slot(recent[n+1]) == i {
				continue // too old, too new, or not the last one of its second
			}
			samples[i] = append(samples[i], nodeSample{node, sample})
		}
	}
	samples = newest(t, samples)
	slots := make([][]row, len(samples))
	for i, all := range samples {
		if t == Cluster && len(all) > 0 {
			slots[i] = []row{total(m.clusterID(), all)}
			continue
		}
		for _, one := range all {
			slots[i] = append(slots[i], one.rows(t, one.node)...)
		}
	}
	return history(end-int64(len(slots))*1000, columnsOf(t), slots)
}

type nodeSample struct {
	node model.NodeID
	Sample
}

// recent returns the samples of all nodes, which nobody changes. So nodes can store new ones while a History is computed.
func (m *Metrics) recent() map[model.NodeID][]Sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[model.NodeID][]Sample, len(m.nodes))
	for node, s := range m.nodes {
		all[node] = s.recent(kept)
	}
	return all
}

// newest returns the last seconds that have at most historyMost values in a topic, but at least one.
func newest(t Topic, samples [][]nodeSample) [][]nodeSample {
	most, columns := 0, len(columnsOf(t))
	for i := len(samples) - 1; i >= 0; i-- {
		rows := 0
		for _, one := range samples[i] {
			rows += one.count(t)
		}
		most = max(most, rows)
		if n := len(samples) - i; n > 1 && n*most*columns > historyMost {
			return samples[i+1:]
		}
	}
	return samples
}

// count returns the number of rows of a sample in a topic.
func (s Sample) count(t Topic) int {
	switch t {
	case Disks:
		return len(s.Disks)
	case Guests:
		return len(s.Guests)
	case Volumes:
		return len(s.Volumes)
	case Cluster, Nodes:
	}
	return 1
}

func history(start int64, columns []string, slots [][]row) History {
	h := History{IDs: []string{}, T: make([]int64, len(slots)), Series: map[string][][]float64{}}
	place := map[string]int{}
	for _, rows := range slots {
		for _, r := range rows {
			if _, known := place[r.id]; !known {
				place[r.id] = 0
				h.IDs = append(h.IDs, r.id)
			}
		}
	}
	slices.Sort(h.IDs)
	for i, id := range h.IDs {
		place[id] = i
	}
	for c, name := range columns {
		table := make([][]float64, len(slots))
		for i, rows := range slots {
			values := make([]float64, len(h.IDs))
			for j := range values {
				values[j] = math.NaN()
			}
			for _, r := range rows {
				values[place[r.id]] = r.values[c]
			}
			table[i] = values
		}
		h.Series[name] = table
	}
	for i := range h.T {
		h.T[i] = start + int64(i+1)*1000
	}
	return h
}

// Caught waits until every other node was asked for samples at least once since the first Watch began, or until ctx
// ends. After that, History is complete. The caller must have an open Watch.
func (m *Metrics) Caught(ctx context.Context) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !m.caught() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (m *Metrics) caught() bool {
	others := m.Peers.Others()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, node := range others {
		if s := m.nodes[node]; s == nil || !s.polled {
			return false
		}
	}
	return true
}

// clusterID returns the identifier of the cluster's only row.
func (m *Metrics) clusterID() string { return m.Cluster.String() }
