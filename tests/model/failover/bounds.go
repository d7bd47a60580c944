package failover

// small bounds are explored whole in every `make test`, the others at night.
var (
	small = []Bound{
		{Name: "one operation", Machines: 1, Writes: 1, Ops: 1, Faults: 2},
		{Name: "late snapshots", Machines: 1, Writes: 2, Ops: 1, Faults: 2, Late: true},
		{Name: "late first copy", Machines: 1, Writes: 2, Ops: 1, Faults: 1, Losses: 1, Late: true},
		{Name: "two machines", Machines: 2, Writes: 1, Ops: 2, Faults: 2},
		{Name: "rehearsals", Machines: 1, Writes: 1, Ops: 2, Faults: 1, Tests: 2},
		{Name: "given up", Machines: 1, Writes: 1, Ops: 1, Faults: 1, Losses: 1},
		{Name: "full pool", Machines: 1, Writes: 1, Ops: 2, Fills: 2},
		{Name: "deleted machines", Machines: 2, Writes: 1, Ops: 1, Faults: 1, Erases: 1},
		{Name: "second failover", Machines: 1, Writes: 1, Ops: 2, Faults: 1},
	}
	medium = []Bound{
		{Name: "two operations, two faults", Machines: 1, Writes: 2, Ops: 2, Faults: 2},
		{Name: "three operations", Machines: 1, Writes: 1, Ops: 3, Faults: 2},
		{Name: "three faults", Machines: 1, Writes: 2, Ops: 2, Faults: 3},
		{Name: "a cluster is lost", Machines: 1, Writes: 2, Ops: 2, Faults: 1, Losses: 1},
		{Name: "both are lost in turn", Machines: 1, Writes: 1, Ops: 3, Faults: 1, Losses: 2},
		{Name: "witness", Machines: 1, Writes: 1, Ops: 2, Faults: 3, Witness: true},
		{Name: "witness, a cluster is lost", Machines: 1, Writes: 1, Ops: 2, Faults: 1, Losses: 1, Witness: true},
		{Name: "local snapshots", Machines: 1, Writes: 3, Ops: 1, Faults: 1, Deletes: 1, Local: true},
	}
	large = []Bound{
		{Name: "large: three operations", Machines: 1, Writes: 2, Ops: 3, Faults: 2},
		{Name: "large: a cluster is lost", Machines: 1, Writes: 2, Ops: 2, Faults: 2, Losses: 1},
		{Name: "large: two machines", Machines: 2, Writes: 2, Ops: 2, Faults: 2},
	}
)

// wide is the bound for random walks.
var wide = Bound{
	Name: "random walks", Machines: 2, Writes: 6, Ops: 12, Faults: 12, Losses: 2, Tests: 4, Deletes: 2,
	Fills: 6, Erases: 2, Witness: true, Local: true, Late: true,
}
