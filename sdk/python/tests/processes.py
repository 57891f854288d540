"""Tests of what a function sees in its process, and of how it receives its arguments."""

import time
from datetime import timedelta
from pathlib import Path

from cluster import IDS, Cluster, equal, raises
from functions import jobs_file
from kennel import Animal, Dog, admit, hold, pad, pooled, wander

from stint import Client, Handle


def wait_for_progress(handle: Handle[str]) -> tuple[int, str]:
    while (progress := handle.progress()) is None:
        time.sleep(0.02)
    return progress.percent, progress.message


def default_arguments_count_in_a_concurrency_key(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    gate = cluster.work / "keyed"
    first = hold.submit(gate)
    equal((wait_for_progress(first), first.status()), ((12, "waiting for keyed"), "running"))
    by_hand = client.submit("hold", {"gate": str(gate), "room": "yard"})
    others = [hold.submit(gate, "kim", "yard"), hold.handle(by_hand.id)]
    for other in others:
        equal((other.status(), other.job().wait_detail.key), ("waiting", "kim/yard"))
    gate.touch()
    equal([handle.result() for handle in [first, *others]], ["keyed"] * 3)
    equal(list(client.logs(first.id)), [])


def a_started_job_frees_its_unique_key(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    gate, unique = cluster.work / "unique", hold.options(unique_key="row", unique_until="started")
    wait_for_progress(first := unique.submit(gate))
    second, third = unique.submit(gate), unique.submit(gate)
    assert first.id != second.id == third.id
    gate.touch()
    equal(second.result(), "unique")


def a_debounced_job_gets_the_last_arguments(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    (gate := cluster.work / "last").touch()
    first = hold.options(unique_key="edit", unique_replace=True, delay="1h").submit(cluster.work / "first")
    last = hold.options(unique_key="edit", unique_replace=True, delay="1h", delay_max=0).submit(gate)
    equal((last.id, last.existing, first.result()), (first.id, True, "last"))


def a_delay_counts_from_the_submission(cluster: Cluster, client: Client) -> None:
    ids = [client.submit("noop", delay=3600).id, *client.submit_all("noop", [{}], delay=timedelta(hours=1))]
    for job in map(client.job, ids):
        equal(round((job.scheduled_at.seconds - job.last_updated.seconds) / 60), 60)
        client.cancel(job.id)


def warm_jobs_start_from_the_state_after_import(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    pinned = wander.options(where=f"name == {IDS[0]}")
    first = pinned.submit("kim")
    directory, owner, process = first.result()
    equal((directory, owner), (str(Path(__file__).resolve().parent), "nobody"))
    equal(pinned.submit("lee").result(), (directory, owner, process))
    equal([line.data for line in client.logs(first.id)], ["INFO:kennel:walked with kim"])


def only_a_large_result_needs_the_file(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    # The quotes of the JSON string count too.
    for length, own_text, is_disk_full in [(4094, "", True), (4400, "", False), (4094, "replaced", False)]:
        result = pad.submit(length, own_text, is_disk_full).result()
        equal((len(result), Path(result.rstrip()).exists()), (length, False))


def functions_can_be_sent_to_a_process_pool(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    handle = pooled.submit()
    equal(handle.result(), [1, 4, 9])
    assert "own: pooling" in [line.data for line in client.logs(handle.id)]


def arguments_arrive_whole_or_are_refused(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("kennel"))
    dog = Dog(name="Rex", breed="pug")
    with raises(TypeError, r"'animals' .* a Dog would lose breed: annotate it as Dog \| Animal"):
        admit.submit({"new": [Animal(name="Tom"), dog]})
    equal(admit.submit({"new": [Animal(name="Tom")]}, dog).result(), f"{dog!r} None")
    texts = {"10115": "'10115'", "01067": "'01067'", "true": "'true'", '"null"': "'null'", "null": "None"}
    ids = client.submit_all("admit", [{"animals": "{}", "postcode": text} for text in texts])
    equal([admit.handle(id).result() for id in ids], [f"None {value}" for value in texts.values()])


TESTS = [
    default_arguments_count_in_a_concurrency_key,
    a_started_job_frees_its_unique_key,
    a_debounced_job_gets_the_last_arguments,
    a_delay_counts_from_the_submission,
    warm_jobs_start_from_the_state_after_import,
    only_a_large_result_needs_the_file,
    functions_can_be_sent_to_a_process_pool,
    arguments_arrive_whole_or_are_refused,
]
