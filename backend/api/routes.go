package api

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"drystone.example/drystone/backend/auth"
)

// A rateClass selects the rate limit of a route.
type rateClass string

// All rate classes.
const (
	perAddress rateClass = "address" // requests without log-in
	perSession rateClass = "session"
	perLogin   rateClass = "login"
	perJoin    rateClass = "join"
)

// Limits of a request.
const (
	nothing  = int64(1 << 10) // for routes that expect no body
	small    = int64(1 << 20)
	bootFile = int64(256 << 20)
	image    = int64(16 << 40)

	quick = 60 * time.Second
	slow  = 2 * time.Minute  // operations that wait for a guest, a peer or a backup target
	long  = time.Duration(0) // no limit: the request lasts as long as the client stays
)

// A route is one line of the table. It is made by get, post, put, patch or del, which all require the verb and the kind
// of the permission.
type route struct {
	method  string
	path    string
	verb    auth.Verb
	kind    auth.Kind
	rate    rateClass
	body    int64         // maximum size of a request in bytes
	timeout time.Duration // time limit; long requests have other limits
	id      string        // operation identifier in the specification
	summary string
	mount   mounter
}

// get makes a route with the usual limits, as do the functions below: the rate of a session and a quick answer.
// A GET or a DELETE has no body.
func get(path string, verb auth.Verb, kind auth.Kind, id, summary string, mount mounter) route {
	return route{"GET", path, verb, kind, perSession, nothing, quick, id, summary, mount}
}

func del(path string, verb auth.Verb, kind auth.Kind, id, summary string, mount mounter) route {
	return route{"DELETE", path, verb, kind, perSession, nothing, quick, id, summary, mount}
}

func post(path string, verb auth.Verb, kind auth.Kind, id, summary string, mount mounter) route {
	return route{"POST", path, verb, kind, perSession, small, quick, id, summary, mount}
}

func put(path string, verb auth.Verb, kind auth.Kind, id, summary string, mount mounter) route {
	return route{"PUT", path, verb, kind, perSession, small, quick, id, summary, mount}
}

func patch(path string, verb auth.Verb, kind auth.Kind, id, summary string, mount mounter) route {
	return route{"PATCH", path, verb, kind, perSession, small, quick, id, summary, mount}
}

func (r route) withRate(c rateClass) route            { r.rate = c; return r }
func (r route) withBody(most int64) route             { r.body = most; return r }
func (r route) withTimeout(limit time.Duration) route { r.timeout = limit; return r }

// A mounter registers a route's handler behind its guard. JSON handlers go through the framework, others
// do not.
type mounter func(s *Server, api huma.API, r route, raw func(http.HandlerFunc))

// socket reports whether a route is a websocket. Its client may send the token as a subprotocol.
func (r route) socket() bool {
	return r.path == livePath || r.path == serialPath || r.path == screenPath
}

const (
	livePath   = "/live"
	serialPath = "/vms/{ref}/console/serial"
	screenPath = "/vms/{ref}/console/screen"
)

// routes lists all routes under /api/v1 except the API's description.
func routes() []route {
	return slices.Concat(clusterRoutes(), storageRoutes(), machineRoutes(), networkRoutes(), scheduleRoutes(), peerRoutes(), backupRoutes(), failoverRoutes())
}

func networkRoutes() []route {
	return []route{
		get("/networks", auth.View, auth.Network, "list-networks", "Networks", reply((*Server).listNetworks)),
		get("/bridges", auth.View, auth.Network, "list-bridges", "Bridges of the nodes, for networks", reply((*Server).listBridges)),
		post("/networks", auth.Create, auth.Network, "create-network", "Create a network", reply((*Server).createNetwork)),
		get("/networks/{ref}", auth.View, auth.Network, "get-network", "A network", reply((*Server).getNetwork)),
		patch("/networks/{ref}", auth.Change, auth.Network, "change-network", "Change a network", reply((*Server).changeNetwork)),
		del("/networks/{ref}", auth.Delete, auth.Network, "delete-network", "Delete a network", reply((*Server).deleteNetwork)),
	}
}

func scheduleRoutes() []route {
	return []route{
		get("/schedules", auth.View, auth.Snapshot, "list-schedules", "Schedules for snapshots of machines", reply((*Server).listSchedules)),
		post("/schedules", auth.Create, auth.Snapshot, "create-schedule", "Create a schedule", reply((*Server).createSchedule)),
		post("/schedules/preview", auth.View, auth.Snapshot, "preview-schedule", "List the next times of a schedule with these rules", reply((*Server).previewSchedule)),
		get("/schedules/{ref}", auth.View, auth.Snapshot, "get-schedule", "A schedule", reply((*Server).getSchedule)),
		put("/schedules/{ref}", auth.Change, auth.Snapshot, "change-schedule", "Replace a schedule", reply((*Server).changeSchedule)),
		del("/schedules/{ref}", auth.Delete, auth.Snapshot, "delete-schedule", "Delete a schedule", reply((*Server).deleteSchedule)),
		get("/vms/{ref}/protection", auth.View, auth.Snapshot, "get-protection", "The schedule of a machine", reply((*Server).getProtection)),
		put("/vms/{ref}/protection", auth.Change, auth.Snapshot, "set-protection", "Set or remove the schedule of a machine", reply((*Server).setProtection)),
	}
}

func peerRoutes() []route {
	return []route{
		post("/pair", auth.Public, auth.Peer, "pair", "Pair another cluster with this one, with a token", reply((*Server).pair)).withRate(perJoin),
		get("/peers", auth.View, auth.Peer, "list-peers", "Paired clusters", reply((*Server).listPeers)),
		post("/peers", auth.Create, auth.Peer, "add-peer", "Pair this cluster with another one", reply((*Server).addPeer)),
		post("/peers/tokens", auth.Create, auth.Peer, "create-peer-token", "Create a token with which another cluster can be paired with this one", reply((*Server).createPeerToken)),
		get("/peers/{ref}", auth.View, auth.Peer, "get-peer", "A paired cluster", reply((*Server).getPeer)),
		patch("/peers/{ref}", auth.Change, auth.Peer, "change-peer", "Limit the bandwidth to a peer", reply((*Server).changePeer)),
		put("/peers/{ref}/witness", auth.Change, auth.Peer, "set-witness", "Name the witness of this cluster and a peer", reply((*Server).setWitness)),
		del("/peers/{ref}/witness", auth.Change, auth.Peer, "delete-witness", "Remove the witness of this cluster and a peer", reply((*Server).deleteWitness)),
		del("/peers/{ref}", auth.Delete, auth.Peer, "delete-peer", "End a pairing", reply((*Server).deletePeer)),
		get("/vms/{ref}/copies", auth.View, auth.Snapshot, "list-copies", "Snapshots of a machine at a paired cluster", reply((*Server).listCopies)).withTimeout(slow),
		post("/vms/{ref}/follow", auth.Change, auth.VM, "follow-vm", "Turn a machine that another cluster has taken over into a replica of the machine there", reply((*Server).followVM)).withBody(nothing),
		post("/vms/{ref}/reclaim", auth.Change, auth.VM, "reclaim-vm", "Let a machine start here again after another cluster has taken it over", reply((*Server).reclaimVM)),
		get("/replicas", auth.View, auth.VM, "list-replicas", "Replicas of machines of other clusters", reply((*Server).listReplicas)),
		get("/replicas/{ref}", auth.View, auth.VM, "get-replica", "A replica", reply((*Server).getReplica)),
		del("/replicas/{ref}", auth.Delete, auth.VM, "delete-replica", "Delete a replica", reply((*Server).deleteReplica)),
		post("/replicas/{ref}/restore", auth.Create, auth.VM, "restore-replica", "Restore a machine from a replica", reply((*Server).restoreReplica)).withTimeout(slow),
	}
}

func backupRoutes() []route {
	return []route{
		get("/backup-targets", auth.View, auth.Backup, "list-backup-targets", "Folders and buckets for backups", reply((*Server).listBackupTargets)),
		post("/backup-targets", auth.Create, auth.Backup, "add-backup-target", "Add a folder or a bucket for backups", reply((*Server).addBackupTarget)).withTimeout(slow),
		get("/backup-targets/{ref}", auth.View, auth.Backup, "get-backup-target", "A folder or a bucket for backups", reply((*Server).getBackupTarget)),
		patch("/backup-targets/{ref}", auth.Change, auth.Backup, "change-backup-target", "Change the settings or the access key of a backup target", reply((*Server).changeBackupTarget)).withTimeout(slow),
		del("/backup-targets/{ref}", auth.Delete, auth.Backup, "delete-backup-target", "Remove a backup target; the backups there stay", reply((*Server).deleteBackupTarget)),
		post("/backup-targets/{ref}/verify", auth.Change, auth.Backup, "verify-backup-target", "Read all backups at a target", reply((*Server).verifyBackupTarget)).withBody(nothing),
		get("/backup-targets/{ref}/usage", auth.View, auth.Backup, "get-backup-usage", "The space used at a backup target", reply((*Server).getBackupUsage)).withTimeout(slow),
		del("/backup-targets/{ref}/backups/{id}", auth.Delete, auth.Backup, "delete-backup", "Delete a backup", reply((*Server).deleteBackup)).withTimeout(slow),
		get("/backups", auth.View, auth.Backup, "list-backups", "Backups of machines", reply((*Server).listBackups)).withTimeout(slow),
		post("/backups/restore", auth.Create, auth.VM, "restore-backup", "Restore a machine from a backup", reply((*Server).restoreBackup)).withTimeout(slow),
		post("/vms/{ref}/backups", auth.Create, auth.Backup, "backup-vm", "Create a backup of a machine as it is now", reply((*Server).backupVM)),
		post("/vms/{ref}/backups/{name}/revert", auth.Change, auth.Snapshot, "revert-vm-to-backup", "Revert a machine to a backup", reply((*Server).revertToBackup)).withTimeout(slow),
	}
}

func failoverRoutes() []route {
	return []route{
		get("/dr/groups", auth.View, auth.Group, "list-groups", "Groups of machines that fail over together", reply((*Server).listGroups)),
		post("/dr/groups", auth.Create, auth.Group, "create-group", "Create a group of machines that fail over together", reply((*Server).createGroup)),
		get("/dr/groups/{ref}", auth.View, auth.Group, "get-group", "A group", reply((*Server).getGroup)),
		put("/dr/groups/{ref}", auth.Change, auth.Group, "change-group", "Replace the name and the machines of a group", reply((*Server).changeGroup)),
		del("/dr/groups/{ref}", auth.Delete, auth.Group, "delete-group", "Delete a group; its machines stay", reply((*Server).deleteGroup)),
		get("/dr/checks/{ref}", auth.View, auth.Group, "check-failover", "Checks before a failover to this cluster", reply((*Server).checkFailover)),
		get("/dr/choices/{ref}", auth.View, auth.Group, "get-failover-choices", "Snapshots from which machines can continue here", reply((*Server).getChoices)),
		get("/dr/failovers", auth.View, auth.Group, "list-failovers", "Failovers, the newest first", reply((*Server).listFailovers)),
		post("/dr/failovers", auth.Change, auth.Group, "begin-failover", "Move machines of another cluster to this one", reply((*Server).beginFailover)),
		get("/dr/failovers/{ref}", auth.View, auth.Group, "get-failover", "A failover", reply((*Server).getFailover)),
		get("/dr/failovers/{ref}/report", auth.View, auth.Group, "report-failover", "The report of a failover: steps, durations and missing data", reply((*Server).reportFailover)),
		get("/dr/failovers/{ref}/machines/{vm}/screen.png", auth.Console, auth.VM, "get-failover-screen", "A screenshot of a machine in a failover", stream((*Server).failoverScreen, describePicture)),
		post("/dr/failovers/{ref}/commit", auth.Change, auth.Group, "commit-failover", "Commit a failover, and copy the machines to the other cluster from now on", reply((*Server).commitFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/approve", auth.Change, auth.Group, "approve-failover", "Approve a failover that another user has requested", reply((*Server).approveFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/undo", auth.Change, auth.Group, "undo-failover", "Undo a failover: the other cluster gets its machines back as they were when they left", reply((*Server).undoFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/point", auth.Change, auth.Group, "switch-failover", "Let machines of an uncommitted failover continue from other snapshots", reply((*Server).switchFailover)),
		post("/dr/failovers/{ref}/resolve", auth.Change, auth.Group, "resolve-failover", "Decide which cluster's data is kept, after both clusters ran machines", reply((*Server).resolveFailover)),
		post("/dr/failovers/{ref}/pause", auth.Change, auth.Group, "pause-failover", "Pause a failover before its next stage", reply((*Server).pauseFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/resume", auth.Change, auth.Group, "resume-failover", "Let the next stage of a failover start", reply((*Server).resumeFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/machines/{vm}/skip", auth.Change, auth.Group, "skip-failover-machine", "Let the other machines of a failover start without waiting for this one", reply((*Server).skipMachine)).withBody(nothing),
		post("/dr/failovers/{ref}/machines/{vm}/retry", auth.Change, auth.Group, "retry-failover-machine", "Start a machine of a failover again", reply((*Server).retryMachine)).withBody(nothing),
		post("/dr/failovers/{ref}/cancel", auth.Change, auth.Group, "cancel-failover", "Cancel a failover before the machines have left", reply((*Server).cancelFailover)).withBody(nothing),
		post("/dr/failovers/{ref}/end", auth.Change, auth.Group, "end-failover-test", "Remove the machines of a test", reply((*Server).endTest)).withBody(nothing),
	}
}

func clusterRoutes() []route {
	return []route{
		get("/meta", auth.Public, auth.Cluster, "get-meta", "The version of the API, and the name of the cluster", reply((*Server).getMeta)).withRate(perAddress),
		get("/health", auth.Public, auth.Cluster, "get-health", "Whether this node can serve", reply((*Server).getHealth)).withRate(perAddress),
		get("/openapi.json", auth.Public, auth.Cluster, "get-openapi", "This description", stream((*Server).getOpenAPI, describeOpenAPI)).withRate(perAddress),

		post("/login", auth.Public, auth.Session, "login", "Log in", reply((*Server).login)).withRate(perLogin),
		post("/logout", auth.Self, auth.Session, "logout", "Log out", reply((*Server).logout)).withBody(nothing),
		get("/session", auth.Self, auth.Session, "get-session", "The session and its user", reply((*Server).getSession)),
		post("/password", auth.Self, auth.Session, "change-password", "Change one's own password", reply((*Server).changePassword)),
		get("/users", auth.View, auth.User, "list-users", "Users of the cluster", reply((*Server).listUsers)),
		post("/users", auth.Create, auth.User, "create-user", "Create a user", reply((*Server).createUser)),
		del("/users/{ref}", auth.Delete, auth.User, "delete-user", "Delete a user, and end the user's sessions", reply((*Server).deleteUser)),
		post("/users/{ref}/password", auth.Root, auth.User, "reset-password", "Reset a forgotten password, as root on a node", reply((*Server).resetPassword)),

		post("/join", auth.Public, auth.Node, "join", "Become a member, with a join token", reply((*Server).join)).withRate(perJoin),
		get("/tokens", auth.View, auth.Token, "list-tokens", "Join tokens", reply((*Server).listTokens)),
		post("/tokens", auth.Create, auth.Token, "create-token", "Create a join token", reply((*Server).createToken)),
		del("/tokens/{id}", auth.Delete, auth.Token, "delete-token", "Delete a join token", reply((*Server).deleteToken)),

		get("/cluster", auth.View, auth.Cluster, "get-cluster", "An overview of the cluster", reply((*Server).getCluster)),
		patch("/cluster", auth.Change, auth.Cluster, "change-cluster", "Change settings of the cluster", reply((*Server).changeCluster)),
		get("/cluster/ca", auth.View, auth.Cluster, "get-ca", "The certificate authority", reply((*Server).getCA)),
		post("/cluster/ca/rotate", auth.Change, auth.Cluster, "rotate-ca", "Replace the certificate authority", reply((*Server).rotateCA)).withBody(nothing),
		post("/cluster/ca/finish", auth.Change, auth.Cluster, "finish-ca", "Finish the replacement of the certificate authority; nodes that still need the previous one cannot return", reply((*Server).finishCA)).withBody(nothing),
		get("/cluster/key", auth.View, auth.Cluster, "get-key", "The progress of replacing the gossip key", reply((*Server).getKey)),
		post("/cluster/key/rotate", auth.Change, auth.Cluster, "rotate-key", "Replace the gossip key", reply((*Server).rotateKey)).withBody(nothing),
		get("/nodes", auth.View, auth.Node, "list-nodes", "Members", reply((*Server).listNodes)),
		get("/nodes/{ref}", auth.View, auth.Node, "get-node", "A member", reply((*Server).getNode)),
		post("/nodes/{ref}/drain", auth.Change, auth.Node, "drain-node", "Migrate all machines away from a node, and start none there", reply((*Server).drainNode)).withBody(nothing),
		del("/nodes/{ref}/drain", auth.Change, auth.Node, "undrain-node", "End the maintenance of a node, and let its machines return", reply((*Server).undrainNode)),
		post("/nodes/{ref}/reboot", auth.Change, auth.Node, "reboot-node", "Migrate all machines away from a node, reboot it, and let them return", reply((*Server).rebootNode)).withBody(nothing),
		post("/nodes/{ref}/rebuild", auth.Change, auth.Node, "rebuild-node", "Rebuild the copies of a node that is away now, without waiting longer for the node", reply((*Server).rebuildNode)).withBody(nothing),
		del("/nodes/{ref}", auth.Delete, auth.Node, "remove-node", "Remove a node from the cluster for ever", reply((*Server).removeNode)).withTimeout(long),

		get("/tasks", auth.View, auth.Task, "list-tasks", "Long work", reply((*Server).listTasks)),
		del("/tasks/{id}", auth.Delete, auth.Task, "cancel-task", "Cancel a task", reply((*Server).cancelTask)),
		get("/audit", auth.View, auth.Audit, "list-audit", "The audit log", reply((*Server).listAudit)),
		get("/audit/verify", auth.View, auth.Audit, "verify-audit", "Verify that no entry of the audit log was changed or removed", reply((*Server).verifyAudit)),
		get("/events", auth.View, auth.Cluster, "list-events", "Events, the newest first", reply((*Server).listEvents)),

		get("/metrics/history", auth.View, auth.Metrics, "get-history", "The last minutes of a topic", reply((*Server).getHistory)),
		get(livePath, auth.View, auth.Metrics, "live", "Metrics and events, by websocket", stream((*Server).serveLive, describeSocket)).withTimeout(long),
	}
}

func storageRoutes() []route {
	return []route{
		get("/pool", auth.View, auth.Pool, "get-pool", "The space of all disks together", reply((*Server).getPool)),
		get("/disks", auth.View, auth.Disk, "list-disks", "Disks of the pool", reply((*Server).listDisks)),
		get("/disks/free", auth.View, auth.Disk, "list-free-disks", "Devices of the nodes that could be added to the pool", reply((*Server).listFreeDisks)),
		post("/nodes/{ref}/disks", auth.Create, auth.Disk, "add-disk", "Add a disk to the pool", reply((*Server).addDisk)).withTimeout(long),
		get("/disks/{id}", auth.View, auth.Disk, "get-disk", "A disk", reply((*Server).getDisk)),
		post("/disks/{id}/drain", auth.Delete, auth.Disk, "drain-disk", "Move all data from a disk to other disks, then remove the disk from the pool", reply((*Server).drainDisk)).withBody(nothing),
		del("/disks/{id}/drain", auth.Delete, auth.Disk, "keep-disk", "Cancel the removal of a disk from the pool", reply((*Server).keepDisk)),
		post("/disks/{id}/scrub", auth.Change, auth.Disk, "scrub-disk", "Verify all data of a disk", reply((*Server).scrubDisk)).withBody(nothing),

		get("/volumes", auth.View, auth.Volume, "list-volumes", "Volumes", reply((*Server).listVolumes)),
		post("/volumes", auth.Create, auth.Volume, "create-volume", "Create a volume", reply((*Server).createVolume)),
		get("/volumes/{ref}", auth.View, auth.Volume, "get-volume", "A volume with its columns", reply((*Server).getVolume)),
		patch("/volumes/{ref}", auth.Change, auth.Volume, "resize-volume", "Change a volume's size", reply((*Server).resizeVolume)),
		del("/volumes/{ref}", auth.Delete, auth.Volume, "delete-volume", "Delete a volume", reply((*Server).deleteVolume)),
		post("/volumes/{ref}/scrub", auth.Change, auth.Volume, "scrub-volume", "Compare the copies of a volume", reply((*Server).scrubVolume)).withBody(nothing),
		post("/volumes/{ref}/exports", auth.Export, auth.Volume, "export-volume", "Serve a volume until the request ends", stream((*Server).exportVolume, describeExport)).withTimeout(long),
		post("/volumes/{ref}/snapshots", auth.Create, auth.Snapshot, "create-snapshot", "Create a snapshot of a volume", reply((*Server).createSnapshot)),
		post("/volumes/{ref}/clones", auth.Create, auth.Volume, "clone-volume", "Clone a volume", reply((*Server).cloneVolume)),
		del("/volumes/{ref}/revert", auth.Change, auth.Snapshot, "cancel-revert", "Cancel the revert of a volume, if it has not changed any data yet", reply((*Server).cancelRevert)),
		get("/snapshots", auth.View, auth.Snapshot, "list-snapshots", "Snapshots of volumes", reply((*Server).listSnapshots)),
		post("/snapshots/{ref}/exports", auth.Export, auth.Snapshot, "export-snapshot", "Serve a snapshot until the request ends", stream((*Server).exportSnapshot, describeExport)).withTimeout(long),
		get("/snapshots/{ref}/diff", auth.Export, auth.Snapshot, "diff-snapshot", "Changed ranges since a snapshot", stream((*Server).diffSnapshot, describeDiff)).withTimeout(long),
		get("/snapshots/{ref}", auth.View, auth.Snapshot, "get-snapshot", "A snapshot", reply((*Server).getSnapshot)),
		del("/snapshots/{ref}", auth.Delete, auth.Snapshot, "delete-snapshot", "Delete a snapshot", reply((*Server).deleteSnapshot)),
		post("/snapshots/{ref}/revert", auth.Change, auth.Snapshot, "revert-snapshot", "Revert a volume to a snapshot", reply((*Server).revertSnapshot)),
		get("/images", auth.View, auth.Image, "list-images", "Images", reply((*Server).listImages)),
		post("/images", auth.Create, auth.Image, "import-image", "Create an image from a file", stream((*Server).importImage, describeImport)).withBody(image).withTimeout(long),
		get("/uploads", auth.Create, auth.Image, "list-uploads", "Uploads of image files to this node", reply((*Server).listUploads)),
		post("/uploads", auth.Create, auth.Image, "create-upload", "Begin to upload an image file; an interrupted upload can continue", reply((*Server).createUpload)),
		get("/uploads/{id}", auth.Create, auth.Image, "get-upload", "The progress of an upload", reply((*Server).getUpload)),
		patch("/uploads/{id}", auth.Create, auth.Image, "append-upload", "Upload the next part of an image file", stream((*Server).appendUpload, describeAppend)).withBody(image).withTimeout(long),
		post("/uploads/{id}/finish", auth.Create, auth.Image, "finish-upload", "Create an image from a complete upload", stream((*Server).finishUpload, describeFinish)).withTimeout(long),
		del("/uploads/{id}", auth.Create, auth.Image, "delete-upload", "Delete an upload", reply((*Server).deleteUpload)),
		post("/images/fetch", auth.Create, auth.Image, "fetch-image", "Download an image file from the public network and make a volume of it", stream((*Server).fetchImage, describeFetch)).withTimeout(long),
		put("/files/{sha256}", auth.Create, auth.File, "put-file", "Store a boot file", stream((*Server).putFile, describePutFile)).withBody(bootFile).withTimeout(long),
	}
}

func machineRoutes() []route {
	return []route{
		get("/vms", auth.View, auth.VM, "list-vms", "Machines", reply((*Server).listVMs)),
		post("/vms", auth.Create, auth.VM, "create-vm", "Create a machine", reply((*Server).createVM)).withTimeout(long),
		get("/vms/{ref}", auth.View, auth.VM, "get-vm", "A machine", reply((*Server).getVM)),
		get("/vms/{ref}/history", auth.View, auth.VM, "get-vm-history", "The past usage of a machine", reply((*Server).getVMHistory)),
		patch("/vms/{ref}", auth.Change, auth.VM, "change-vm", "Change a machine", reply((*Server).changeVM)),
		del("/vms/{ref}", auth.Delete, auth.VM, "delete-vm", "Delete a machine", reply((*Server).deleteVM)),
		post("/vms/{ref}/start", auth.Power, auth.VM, "start-vm", "Start a machine", reply((*Server).startVM)),
		post("/vms/{ref}/stop", auth.Power, auth.VM, "stop-vm", "Stop a machine at once", reply((*Server).stopVM)),
		post("/vms/{ref}/shutdown", auth.Power, auth.VM, "shutdown-vm", "Ask a machine's guest to shut down", reply((*Server).shutdownVM)),
		post("/vms/{ref}/reset", auth.Power, auth.VM, "reset-vm", "Reset a machine", reply((*Server).resetVM)),
		post("/vms/{ref}/snapshots", auth.Create, auth.Snapshot, "create-vm-snapshots", "Create a snapshot of all volumes of a machine", reply((*Server).createVMSnapshots)).withTimeout(slow),
		get("/vms/{ref}/snapshots", auth.View, auth.Snapshot, "list-vm-snapshots", "Snapshots of a whole machine", reply((*Server).listVMSnapshots)),
		del("/vms/{ref}/snapshots/{name}", auth.Delete, auth.Snapshot, "delete-vm-snapshot", "Delete a snapshot of a whole machine", reply((*Server).deleteVMSnapshot)),
		post("/vms/{ref}/snapshots/{name}/revert", auth.Change, auth.Snapshot, "revert-vm", "Revert a machine to a snapshot", reply((*Server).revertVM)),
		get("/vms/{ref}/snapshots/{name}/disks", auth.Export, auth.VM, "get-snapshot-disks", "The file systems on the disks of a snapshot", reply((*Server).snapshotDisks)).withTimeout(slow),
		get("/vms/{ref}/snapshots/{name}/files", auth.Export, auth.VM, "list-files", "A folder in a snapshot", reply((*Server).listFiles)).withTimeout(slow),
		get("/vms/{ref}/snapshots/{name}/files/content", auth.Export, auth.VM, "read-file", "A file in a snapshot, or a folder as an archive", stream((*Server).readFile, describeFile)).withTimeout(long),
		post("/vms/{ref}/clones", auth.Create, auth.VM, "clone-vm", "Clone a machine", reply((*Server).cloneVM)).withTimeout(slow),
		post("/vms/{ref}/migrate", auth.Power, auth.VM, "migrate-vm", "Move a running machine to another node", reply((*Server).migrateVM)),
		post("/vms/{ref}/console", auth.Console, auth.VM, "create-console-ticket", "Get a ticket to a console", reply((*Server).createTicket)),
		get("/vms/{ref}/screen.png", auth.Console, auth.VM, "get-screen", "A screenshot of a machine", stream((*Server).screenPicture, describePicture)),
		get(screenPath, auth.Console, auth.VM, "screen-console", "A machine's screen, keyboard and pointer (RFB), by websocket", stream((*Server).screenConsole, describeSocket)).withTimeout(long),
		post("/vms/{ref}/exports", auth.Export, auth.VM, "export-vm", "Export a machine as files", stream((*Server).exportVM, describeVMExport)).withTimeout(long),
		get("/downloads/{id}", auth.Export, auth.VM, "get-download", "The file of an exported machine", stream((*Server).download, describeDownload)).withTimeout(long),
		del("/downloads/{id}", auth.Export, auth.VM, "delete-download", "Delete an exported machine's file", reply((*Server).deleteDownload)),
		post("/uploads/{id}/machine", auth.Create, auth.VM, "import-vm", "Import a machine from a complete upload", stream((*Server).importVM, describeVMImport)).withTimeout(long),
		get(serialPath, auth.Console, auth.VM, "serial-console", "A machine's serial port, by websocket", stream((*Server).serialConsole, describeSocket)).withTimeout(long),
	}
}

// out wraps an answer in the form that the framework expects.
type out[T any] struct {
	Body T
}

// answer combines a value and an error into a handler's result.
func answer[T any](v T, err error) (*out[T], error) {
	if err != nil {
		return nil, err
	}
	return &out[T]{Body: v}, nil
}

// done is an empty answer.
type done struct{}

func finished(err error) (*done, error) {
	if err != nil {
		return nil, err
	}
	return &done{}, nil
}

// none is a request without parameters beyond its path.
type none struct{}

// byRef is a request for one object, by identifier or name.
type byRef struct {
	Ref string `path:"ref" minLength:"1" maxLength:"63" doc:"identifier or name"`
}

// reply mounts a handler of JSON.
func reply[I, O any](handler func(*Server, context.Context, *I) (*O, error)) mounter {
	return func(s *Server, api huma.API, r route, _ func(http.HandlerFunc)) {
		huma.Register(api, r.operation(), func(ctx context.Context, in *I) (*O, error) {
			if r.timeout == long {
				s.clearDeadlines(ctx)
			}
			o, err := handler(s, ctx, in)
			if err != nil {
				return nil, s.fail(ctx, err)
			}
			return o, nil
		})
	}
}

// stream mounts a handler that speaks HTTP itself. If the handler fails before it has begun an answer, its error is the
// answer. describe adds the route's details to the specification.
func stream(handler func(*Server, http.ResponseWriter, *http.Request) error,
	describe func(huma.API, *huma.Operation),
) mounter {
	return func(s *Server, api huma.API, r route, raw func(http.HandlerFunc)) {
		op := r.operation()
		describe(api, &op)
		api.OpenAPI().AddOperation(&op)
		raw(func(w http.ResponseWriter, req *http.Request) {
			t := &tracked{ResponseWriter: w}
			err := handler(s, t, req)
			switch {
			case err == nil:
			case !t.begun:
				s.refuse(w, req, err)
			default:
				s.Log.Debug("stream ended", "request", callOf(req.Context()).request, "err", err)
			}
		})
	}
}

// tracked records whether an answer has begun.
type tracked struct {
	http.ResponseWriter

	begun bool
}

func (t *tracked) WriteHeader(status int) {
	t.begun = true
	t.ResponseWriter.WriteHeader(status)
}

func (t *tracked) Write(p []byte) (int, error) {
	t.begun = true
	return t.ResponseWriter.Write(p) //nolint:wrapcheck // it is the writer
}

// Hijack takes the connection over for a websocket. From then on the answer is not HTTP.
func (t *tracked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	t.begun = true
	return http.NewResponseController(t.ResponseWriter).Hijack() //nolint:wrapcheck // it is the writer
}

// Unwrap lets http.ResponseController reach the connection.
func (t *tracked) Unwrap() http.ResponseWriter { return t.ResponseWriter }
