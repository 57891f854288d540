"""A valid request for every unary method of the API."""

import uuid
from threading import Lock
from typing import Any

from harness import Cluster, replica_id, wait_until

from stint import Client, rpc, v0

# They need a cluster that manages its certificates, or a remote worker that has stopped.
NEED_MANAGED_CLUSTER = ["RevokeWorker", "ConfirmWorkerOff", "RotateAuthority"]
# The first attempt has ended the job. A client's own method takes this refusal of a repetition as success.
REFUSED_WHEN_REPEATED = {"CancelJob": "CONFLICT"}
# These would disturb other calls, so they come last, in this order.
CHANGE_THE_CLUSTER = ["DrainWorker", "ResumeWorker", "TransferLeader", "RemoveReplica"]
# No worker has this label, so the jobs stay as a call leaves them.
PARKED = "shell = 'true'\nwhere = 'absent'"
LEAP_DAYS = "0 0 29 2 *"
# The harness detects a new worker by counting them.
STARTING_WORKER = Lock()


class Target:
    """The objects that one call changes. They share a name that no other call uses."""

    def __init__(self, cluster: Cluster, client: Client) -> None:
        self._cluster = cluster
        self.client = client
        self._name = f"t{uuid.uuid4().hex[:12]}"
        self._is_declared = False

    def state(self) -> object:
        if not self._is_declared:
            return None
        jobs = sorted((job.id, job.status == "cancel") for job in self.client.jobs(action=self._name))
        return jobs, self.client.export(action=self._name)

    def prepare_read(self, method: str) -> dict[str, Any]:
        """Creates what a read returns, and returns the fields of its request."""
        match method:
            case "GetJob" | "ListJobAttempts" | "ListJobNotifications":
                return self.prepare("CancelJob")
            case "GetAction" | "GetActionStats" | "GetDeclarations" | "ListJobs":
                return {"action": self._action()}
            case "GetCron" | "GetCronHistory" | "GetCronStats" | "PreviewSchedule":
                return {"action": self._scheduled_action()}
            case "GetActionConfig":
                return self.prepare("DeleteActionConfig")
            case "GetRevision":
                return {"set": self._action()}
            case "GetRun":
                return {"id": self._run_in_review()}
            case "ListRuns":
                self._run_in_review()
                return {"action": self._name}
        return {}

    def prepare(self, method: str) -> dict[str, Any]:
        """Creates what a method needs, and returns the fields of its request."""
        client, name = self.client, self._name
        match method:
            case "SubmitJob" | "PauseQueue":
                return {"action": self._action()}
            case "SubmitJobs":
                return {"jobs": [{"action": self._action()}] * 2}
            case "CancelJob" | "DeleteJob":
                return {"id": client.submit(self._action()).id}
            case "RetryJob":
                client.cancel(id := client.submit(self._action()).id)
                return {"id": id}
            case "DismissJob":
                return {"id": client.wait(client.submit(self._action("shell = 'false'")).id).id}
            case "BulkJobs":
                client.submit(self._action())
                return {"operation": "cancel", "filter": {"action": name}}
            case "ApproveJob" | "RejectJob":
                return {"id": self._run_in_review()}
            case "ResumeJob":
                client.reject(id := self._run_in_review())
                return {"id": client.wait(id).id}
            case "PutCron":
                return {"action": self._action(), "schedule": LEAP_DAYS}
            case "DeleteCron" | "PauseCron" | "RunCron":
                return {"action": self._scheduled_action()}
            case "ResumeCron":
                client.pause_cron(self._scheduled_action())
                return {"action": name}
            case "StartBackfill":
                return {"action": self._scheduled_action(), "from": "2024-01-01", "to": "2024-12-31"}
            case "CancelBackfill":
                client.call(rpc.Crons.StartBackfill, v0.StartBackfillRequest(**self.prepare("StartBackfill")))
                wait_until("the backfill's job", lambda: list(client.jobs(action=name)))
                return {"action": name}
            case "PutActionConfig":
                return {"action": self._action(), "parameters": {"entries": {"a": "1"}}}
            case "DeleteActionConfig":
                request = v0.PutActionConfigRequest(**self.prepare("PutActionConfig"))
                return {"action": client.call(rpc.ActionConfigs.PutActionConfig, request).action}
            case "ResumeQueue":
                client.call(rpc.Queues.PauseQueue, v0.PauseQueueRequest(action=self._action()))
                return {"action": name}
            case "StartMaintenance":
                return {"actions": [self._action()], "duration": "1s"}
            case "EndMaintenance":
                window = v0.StartMaintenanceRequest(actions=[self._action()], duration="1h")
                return {"id": client.call(rpc.Queues.StartMaintenance, window).id}
            case "Declare":
                self._is_declared = True
                return {"set": name, "text": f"[actions.{name}]\n{PARKED}"}
            case "ReportCheck" | "CreateCheckUrl":
                client.apply(f"[checks.{name}]\nexpect_every = '1d'", set=name)
                return {"name": name, **({"event": "success"} if method == "ReportCheck" else {})}
            case "TestNotifier":
                self._action(f"{PARKED}\n[notifiers.{name}]\naction = '{name}'")
                return {"name": name}
        return self._prepare_administration(method)

    def _prepare_administration(self, method: str) -> dict[str, Any]:
        client, name = self.client, self._name
        match method:
            case "SetSecret":
                return {"name": name, "value": "a long value"}
            case "DeleteSecret":
                client.call(rpc.Secrets.SetSecret, v0.SetSecretRequest(**self.prepare("SetSecret")))
                return {"name": name}
            case "CreateToken":
                return {"user": name, "role": "viewer"}
            case "RevokeToken":
                request = v0.CreateTokenRequest(**self.prepare("CreateToken"))
                return {"id": client.call(rpc.Tokens.CreateToken, request).token.id}
            case "RevokeInvitation":
                client.call(rpc.Workers.InviteWorker, v0.InviteWorkerRequest(labels={"entries": {name: "1"}}))
                invitations = client.call(rpc.Cluster.ListInvitations, v0.ListInvitationsRequest()).invitations
                return {"id": next(each.id for each in invitations if name in each.labels)}
            case "ChangeSettings":
                return {"job_history_to_keep": 123_456}
            case "ResetTime":
                return {"dry_run": True}
            case "SetWorkerCapacity":
                return {"id": replica_id(1), "capacity_map": {"entries": {"gpu": 1}}}
            case "DrainWorker" | "ResumeWorker" | "TransferLeader":
                return {"id": replica_id(2)}
            case "RevokeWorker" | "ConfirmWorkerOff":
                return {"id": self._stopped_worker()}
            case "RemoveReplica":
                return {"id": replica_id(3), "force": True}
            case "InviteReplica" | "InviteWorker" | "ReadmitWorkers" | "RotateSecretKey" | "RotateAuthority":
                return {}
        raise ValueError(f"writes.py has no request for {method}")

    def _stopped_worker(self) -> str:
        with STARTING_WORKER:
            self._cluster.add_remote_worker(labels=[f"{self._name}=1"]).stop()
            request = v0.ListWorkersRequest(where=self._name)
            (worker,) = self.client.call(rpc.Workers.ListWorkers, request).workers
            return worker.id

    def _action(self, keys: str = PARKED) -> str:
        self.client.apply(f"[actions.{self._name}]\n{keys}", set=self._name)
        self._is_declared = True
        return self._name

    def _scheduled_action(self) -> str:
        return self.client.put_cron(self._action(), LEAP_DAYS).action

    def _run_in_review(self) -> str:
        id = self.client.submit(self._action("steps.review.approval = {}")).id
        wait_until("the approval", lambda: self.client.workflow_run(id).steps[0].state == "waiting")
        return id
