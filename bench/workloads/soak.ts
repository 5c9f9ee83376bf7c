/**
 * `soak`: a publisher and a consumer at a steady rate for an hour, while the nodes are killed and restarted one by one.
 * Shows whether memory, open files, disk and delays stay flat, and checks that each confirmed message was consumed
 * once.
 */
import path from 'node:path'
import { nodeId } from '../brokers/cluster.ts'
import { PACED_BYTES_MIN } from '../roles/paced-publisher.ts'
import { sleep, wallMs } from '../stats/figures.ts'
import { countOf, type Range, subtract } from '../stats/tally.ts'
import { prefetchFor } from './byte-limits.ts'
import { peakOf } from './peak.ts'
import { Sampler } from './sampling.ts'
import { reportSoak } from './soak-report.ts'
import type { Bench, Row } from './workload.ts'

const MINUTES = 60
const LOAD_PERCENT = 50
const SAMPLE_SECONDS = 5
const RESULT_TIMEOUT_MS = 120_000
/** The wait for the last messages ends if the queue gets no shorter for this long. */
const IDLE_TIMEOUT_MS = 30_000
const RANGES_NAMED = 10

export async function soakWorkload(bench: Bench, size: number): Promise<Row[]> {
  const { cluster, options } = bench
  const { killEverySeconds, minutes = MINUTES, loads } = options
  const prefetch = prefetchFor(options, size)
  if (size < PACED_BYTES_MIN) throw new Error(`soak needs a --size of at least ${PACED_BYTES_MIN}`)
  const load = (loads[0] ?? LOAD_PERCENT) / 100
  const perSecond = options.rate ?? Math.round((await peakOf(bench, 'publish-consume', size)) * load)
  const { topic, queues } = await bench.declareQueues(1)
  const queue = queues[0]!
  const leader = await cluster.leader()
  const servers = cluster.urls.map((_, step) => cluster.urls[(leader + step) % cluster.urls.length]!)
  const consumer = await bench.role('pacedConsumer', { servers, topic, queue, prefetch })
  const publisher = await bench.role('pacedPublisher', { servers, topic, size, perSecond })
  const file = path.join(options.directory, `soak-${size}.jsonl`)
  process.stderr.write(`soak: ${perSecond} messages a second for ${minutes} minutes. Samples go to ${file}\n`)
  const plan = { size, perSecond, minutes, killEverySeconds }
  const sampler = await Sampler.start(cluster, { publisher, consumer }, file, plan)
  const killer = new Killer(bench)
  const samples = await sampler.run(SAMPLE_SECONDS, minutes * 60, (elapsedSeconds) => killer.step(elapsedSeconds))

  publisher.stop()
  const published = await publisher.result(RESULT_TIMEOUT_MS)
  await emptied(bench, queue)
  consumer.stop()
  const consumed = await consumer.result(RESULT_TIMEOUT_MS)
  const lost = subtract(published.confirmed, consumed.consumed)
  if (lost.length > 0) bench.problem(`${countOf(lost)} confirmed messages were not consumed: ${nameRanges(lost)}`)
  if (consumed.duplicates > 0)
    bench.problem(`${consumed.duplicates} messages were consumed again, such as ${consumed.duplicateIds.join(', ')}`)
  if (published.errors > 0) bench.problem(`${published.errors} publishes failed: ${published.lastError}`)
  await bench.deleteQueues(queues)

  const rows = reportSoak(plan, samples)
  const last = rows.pop()!
  return [...rows, { ...last, problems: [...last.problems, ...bench.problems.splice(0)] }]
}

/** Kills a node every `--kill-every` seconds, alternating between the leader and a follower. */
class Killer {
  readonly #bench: Bench
  /** When each node was last killed. */
  readonly #killedAt: number[]
  #kills = 0
  #isDown = false
  /** The node that was killed, until it is ready again. */
  #unavailable: number | undefined

  constructor(bench: Bench) {
    this.#bench = bench
    this.#killedAt = bench.cluster.urls.map(() => 0)
  }

  /** Kills or restarts a node if that is due. Returns the node that is unavailable. */
  async step(elapsedSeconds: number): Promise<string | undefined> {
    const { cluster, options } = this.#bench
    const crashed = cluster.urls.findIndex((_, i) => i !== this.#unavailable && cluster.pid(i) === undefined)
    if (crashed >= 0) {
      this.#bench.problem(`${nodeId(crashed)} crashed after ${elapsedSeconds} s: ${cluster.lastLogLine(crashed)}`)
      cluster.startNode(crashed)
    }
    if (this.#unavailable === undefined) {
      // The kill is in the middle of its row, so that the row shows the time before it and the time after it.
      if (elapsedSeconds >= (this.#kills + 0.5) * options.killEverySeconds) await this.#kill(elapsedSeconds)
    } else if (this.#isDown) {
      cluster.startNode(this.#unavailable)
      this.#isDown = false
    } else if (await cluster.isReady(this.#unavailable)) this.#unavailable = undefined
    return this.#unavailable === undefined ? undefined : nodeId(this.#unavailable)
  }

  async #kill(elapsedSeconds: number): Promise<void> {
    const { cluster } = this.#bench
    const leader = await cluster.leader().catch(() => undefined)
    if (leader === undefined) return this.#bench.problem(`the cluster had no leader after ${elapsedSeconds} s`)
    const followers = cluster.urls.map((_, i) => i).filter((i) => i !== leader)
    const oldest = followers.reduce((a, b) => (this.#killedAt[b]! < this.#killedAt[a]! ? b : a))
    const victim = this.#kills % 2 === 0 ? leader : oldest
    this.#kills += 1
    this.#killedAt[victim] = elapsedSeconds
    this.#unavailable = victim
    this.#isDown = true
    await cluster.kill(victim)
  }
}

/** Resolves when the consumer has acknowledged everything. */
async function emptied(bench: Bench, queue: string): Promise<void> {
  let [least, lessAtMs] = [Number.POSITIVE_INFINITY, wallMs()]
  for (;;) {
    // The query may time out on a busy cluster.
    const left = await bench.messagesIn(queue).catch(() => least)
    if (left === 0) return
    if (left < least) {
      least = left
      lessAtMs = wallMs()
    } else if (wallMs() - lessAtMs > IDLE_TIMEOUT_MS) return bench.problem(`${queue} still holds ${left} messages`)
    await sleep(100)
  }
}

function nameRanges(ranges: readonly Range[]): string {
  const names = ranges.slice(0, RANGES_NAMED).map(([from, to]) => (to === from + 1 ? `${from}` : `${from}–${to - 1}`))
  return names.join(', ') + (ranges.length > RANGES_NAMED ? ', …' : '')
}
