/**
 * Appenders and readers of a stream with tiny segments beside the usual workload, under the faults of a few seeds and
 * with damage to the segment files.
 */
import { expect, it } from 'vitest'
import type { AppendAck, Client } from '../../client/index.ts'
import { SCRUB_START_MS } from '../../node/streams/scrubber.ts'
import { describeFailure } from '../simulation/report.ts'
import { Violation } from '../simulation/violation.ts'
import { runs, SEED_OFFSET } from '../support/property.ts'
import { Random } from '../support/random.ts'
import { Actor } from './actors.ts'
import type { CheckContext } from './final-checks/context.ts'
import type { Value } from './ledger.ts'
import { type Extension, runSeed } from './run.ts'
import { damageSegments } from './segment-damage.ts'
import { differenceOfSegments } from './segment-files.ts'
import { topics } from './swarm.ts'

const PARTITIONS = 2
const READ_WITHIN_MS = 20_000

const nameOf = ({ publisher, n }: Value) => `${publisher}:${n}`

/** The appends and reads of one run. A place is a partition and an offset. */
class History {
  /** The text of each append, by its name. The other messages of the stream come from the usual publishers. */
  readonly texts = new Map<string, string>()
  /** The names of the appends that were confirmed, and of those that certainly failed. */
  readonly confirmed = new Set<string>()
  readonly refused = new Set<string>()
  isDeclared = false
  readonly #names = new Map<string, string>()
  readonly #places = new Map<string, string>()
  readonly #descriptions = new Map<string, string>()

  /** An appender or a reader has found this message at this place. */
  see(place: string, name: string): void {
    const [known, other] = [this.#names.get(place) ?? name, this.#places.get(name) ?? place]
    if (known !== name) throw new Violation('an offset has one message', `${place} has ${known} and ${name}`)
    if (other !== place) throw new Violation('a message has one offset', `${name} is at ${other} and ${place}`)
    this.#names.set(place, name)
    this.#places.set(name, place)
  }

  /** Reads the stream from its beginning. Resolves with the names of its messages. */
  async read(client: Client, follow: boolean): Promise<Set<string>> {
    const read = new Set<string>()
    const next = Array<number>(PARTITIONS).fill(0)
    for await (const message of client.stream('log').read({ from: 'first', follow })) {
      const { partition, offset, id, topic, key, timestamp } = message
      const body = message.body as Value & { text?: string }
      const [place, name] = [`${partition}/${offset}`, nameOf(body)]
      if (offset !== next[partition]!++) throw new Violation('a reader skips and repeats nothing', place)
      if (this.refused.has(name)) throw new Violation('what was not applied does not appear', `${name} at ${place}`)
      const description = JSON.stringify([id, topic, key, timestamp])
      if (body.text !== this.texts.get(name) || description !== (this.#descriptions.get(place) ?? description)) {
        throw new Violation('a message never changes', `${place}: ${description}`)
      }
      this.#descriptions.set(place, description)
      this.see(place, name)
      read.add(name)
    }
    return read
  }
}

/** Appends while the cluster is busy, follows the stream, and reads it from its beginning again and again. */
function streamer(history: History) {
  return class extends Actor {
    #n = 0

    protected work(client: Client): void {
      const again = () => this.after(300, () => this.work(client))
      if (!this.shared.isBusy) return
      const settings = { retention: 'forever', bind: 'a.*', partitions: PARTITIONS, segmentBytes: 16_384 } as const
      const begin = () => {
        history.isDeclared = true
        this.#appendSome(client)
        for (const follow of [true, false]) this.#read(client, follow)
      }
      this.follow(client.stream('log').declare(settings), begin, again)
    }

    #appendSome(client: Client): void {
      if (!this.shared.isBusy) return
      for (let left = this.random.pick([1, 1, 3]); left > 0; left--) this.#append(client)
      this.after(this.random.exponential(250), () => this.#appendSome(client))
    }

    /** The queues get the message too, so the ledger must know it. */
    #append(client: Client): void {
      const { random } = this
      const { ledger, work } = this.shared
      const value = { publisher: this.process.name, n: ++this.#n }
      const [name, topic] = [nameOf(value), random.pick(topics)]
      const text = ''.padEnd(random.below(random.pick([50, 1_000, 2_000, 9_000])), name)
      const options = random.chance(0.6) ? { key: `ключ${random.below(40)}` } : {}
      history.texts.set(name, text)
      ledger.published(value, topic, options)
      const appended = client.stream('log').append(topic, { ...value, text }, options)
      const confirmed = ({ id, partition, offset }: AppendAck) => {
        ledger.confirmed(value, id)
        history.see(`${partition}/${offset}`, name)
        history.confirmed.add(name)
      }
      this.follow(this.watch(`append ${value.n}`, work.publishTimeoutMs, appended), confirmed, (error) => {
        ledger.failed(value, error)
        if (error.outcome === 'not-applied') history.refused.add(name)
      })
    }

    #read(client: Client, follow: boolean): void {
      if (!this.shared.isBusy) return
      const again = () => this.after(this.random.exponential(2_000), () => this.#read(client, follow))
      this.follow(history.read(client, follow), again, (error) => {
        if (error.code === 'OffsetGone') throw new Violation('no message of a stream is lost', error.message)
        again()
      })
    }
  }
}

/** Each node is restarted, scrubs its files, and then serves the whole stream. */
async function checkAllNodes(history: History, context: CheckContext): Promise<void> {
  const { nodes, run, conclude, workload } = context
  for (const node of nodes) {
    void node.stop()
    await run(READ_WITHIN_MS, () => !node.isUp)
    node.start()
    await run(READ_WITHIN_MS, () => node.core?.replica.ready === true)
  }
  await run(1.1 * SCRUB_START_MS + 4_000)
  await conclude()
  const difference = differenceOfSegments(nodes)
  if (difference !== undefined) throw new Violation('all nodes have the same segments', difference)
  for (const { id } of nodes) {
    let read: Set<string> | undefined
    class Reader extends Actor {
      protected override get servers() {
        return [id]
      }

      protected work(client: Client): void {
        const failed = (error: Error) => {
          throw error
        }
        this.follow(history.read(client, false), (names) => (read = names), failed)
      }
    }
    workload.startGuest(`reader-${id}`, Reader)
    await run(READ_WITHIN_MS, () => read !== undefined)
    const unread = [...history.confirmed].filter((name) => !read?.has(name))
    if (unread.length > 0) throw new Violation('every node has each confirmed append', `${id} lacks ${unread}`)
  }
}

it('Every confirmed append is read once at its offset, and all nodes have the same segment files', async () => {
  const totals = { confirmed: 0, segments: 0, damages: 0, crashes: 0, installs: 0 }
  for (let run = 1; run <= runs(60) || Object.values(totals).includes(0); run++) {
    expect(run).toBeLessThan(100)
    const seed = SEED_OFFSET + run
    const history = new History()
    const random = new Random(seed)
    const extension: Extension = {
      disturb({ nodes, network, shared }) {
        const next = () => {
          if (!shared.isBusy) return
          if (damageSegments(nodes, random)) totals.damages++
          network.scheduler.after(random.exponential(700), next)
        }
        next()
      },
      async check(context) {
        if (!history.isDeclared) return
        await checkAllNodes(history, context)
        totals.segments += context.leader()!.replica.machine.streams.totals.segments
      },
    }
    const result = await runSeed(seed, {}, streamer(history), extension)
    expect(describeFailure(result, 'system')).toBe(`seed ${seed} passes`)
    totals.confirmed += history.confirmed.size
    if (history.confirmed.size === 0) continue
    totals.crashes += result.counts.crashes
    totals.installs += result.counts.installs
  }
})
