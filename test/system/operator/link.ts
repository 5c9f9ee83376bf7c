/** One link: its runner, the operator's remedies when it stops, and the check of "running, lag 0". */
import { type LinkStats, resetLink, runLink } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import type { SimulatedClient } from '../client.ts'
import { read } from './readers.ts'
import { SUCCEEDS } from './simulation.ts'
import type { Site } from './site.ts'
import type { OperatedLink, Role, World } from './world.ts'

/** The first record that shows lag 0 may be old, and the second may come from a read that began before the message. */
const RECORDS_MAX = 3

export class Link implements OperatedLink {
  readonly name: string
  readonly stream: string
  mayStop = false
  isPaused = false
  /** Why the link could not be created. */
  refusal: string | undefined
  readonly #world: World
  readonly #from: Role
  /** The messages that the operator has told the link to leave out. */
  readonly #excused = new Set<number>()
  #endRunner = () => {}

  constructor(world: World, from: Role, stream: string, maxHops: number | undefined) {
    this.name = `${stream}-from-${from}`
    this.stream = stream
    this.#world = world
    this.#from = from
    world.spawn(this.#supervise(maxHops))
  }

  get source(): Site {
    return this.#world[this.#from]
  }

  get destination(): Site {
    return this.#world[this.#from === 'production' ? 'offsite' : 'production']
  }

  /** Kills the runner. The next one connects to the present clusters. */
  crash(): void {
    this.#endRunner()
  }

  async #supervise(maxHops: number | undefined): Promise<void> {
    const { name, stream } = this
    for (; this.refusal === undefined; await this.#world.pause(1_000)) {
      if (this.isPaused) continue
      const sites = [this.source, this.destination]
      const processes: SimulatedClient[] = sites.map((site) => site.process())
      const run = async () => {
        const [from, to] = await Promise.all(sites.map((site, i) => site.connect(processes[i]!)))
        await runLink({ name, stream, maxHops, from: from!, to: to! })
      }
      const error = await new Promise<{ code?: string; message: string } | undefined>((resolve) => {
        this.#endRunner = () => resolve(undefined)
        run().then(this.#endRunner, resolve)
      })
      for (const process of processes) process.kill()
      if (error?.code === 'Precondition') this.refusal = error.message
      else if (error && error.code === undefined) throw error
    }
  }

  /** The link was told to begin at this offset. */
  excuseBefore(start: number): void {
    for (const [offset, id] of this.source.ledgers.get(this.stream)!.known) if (offset < start) this.#excused.add(id)
  }

  async stats(): Promise<LinkStats | undefined> {
    return (await this.destination.client.admin.links()).find(({ link }) => link === this.name)
  }

  /** Waits until the link says "running, lag 0" and that is true. Applies the manual's remedy if it stops. */
  async settle(): Promise<void> {
    const world = this.#world
    const records = new Map<number, Set<number>>()
    await world.until('a link catches up', async () => {
      if (this.refusal !== undefined) throw new Violation(SUCCEEDS, `${this.name} is refused: ${this.refusal}`)
      const stats = await this.stats()
      if (stats?.problem !== undefined) await this.#remedy(stats.problem)
      if (stats?.state !== 'running' || stats.lag > 0) return `${this.name}: ${JSON.stringify(stats)}`
      const missing = await this.#missing()
      if (missing.length === 0) return false
      const seen = records.get(missing[0]!) ?? new Set()
      records.set(missing[0]!, seen.add(stats.updatedAt.getTime()))
      const problem = `${this.name} has not copied ${missing}: ${JSON.stringify(stats)}`
      if (seen.size >= RECORDS_MAX) throw new Violation('a link that says "running, lag 0" is right', problem)
      await world.sleep(1_000)
      return problem
    })
    world.counts.settledLinks++
  }

  /** Reads both streams, and resolves with their ledgers. */
  async #ledgers() {
    const sites = [this.source, this.destination]
    for (const site of sites) await read(this.#world, site, this.stream, 'new')
    const [from, to] = sites.map(({ ledgers }) => ledgers.get(this.stream)!)
    const copied = new Set(to!.known.values())
    return { from: from!, to: to!, copied, messages: [...from!.known].sort(([a], [b]) => a - b) }
  }

  async #missing(): Promise<number[]> {
    const { to, copied, messages } = await this.#ledgers()
    // A deleted message does not come back. The destination can no longer tell whether it was aborted before that.
    const isExcused = (id: number) => this.#excused.has(id) || to.hasDeletedAborted(id)
    const missing = messages.map(([, id]) => id).filter((id) => !copied.has(id) && !isExcused(id))
    // The destination may have lost messages that nobody had read there.
    return missing.length > [...to.gaps].filter((offset) => !to.known.has(offset)).length ? missing : []
  }

  async #remedy({ kind, message }: NonNullable<LinkStats['problem']>): Promise<void> {
    // A missing stream or an open transaction ends by itself.
    if (kind === 'setup' && !message.includes('reset')) return
    const { from, messages } = await this.#ledgers()
    if (kind === 'gap' ? !this.mayStop && from.first + from.accepted.length === 0 : !this.mayStop)
      throw new Violation('a link stops only for a cause', `${this.name}: ${message}`)
    if (kind !== 'gap') return this.reset(true)
    this.#world.note('skips', `${this.name}: ${message}`)
    for (const [offset, id] of messages) if (from.mayLack(offset)) this.#excused.add(id)
    await this.destination.client.admin.skipLink(this.name)
  }

  /** Resets the link to its first message, or to the first one that the destination lacks. */
  async reset(isStopped: boolean): Promise<void> {
    const world = this.#world
    const { from, to, copied, messages } = await this.#ledgers()
    const end = Math.max(from.first, (messages.at(-1)?.[0] ?? -1) + 1)
    const lacking = messages.find(([offset, id]) => offset >= from.first && !copied.has(id))?.[0] ?? end
    const isFirst = world.random.chance(0.5)
    const offset = isFirst ? from.first : lacking
    world.note('resets', `${this.name} to ${offset}`)
    const options = { name: this.name, from: this.source.client, to: this.destination.client }
    this.excuseBefore(from.first)
    let mayHaveCopied = !isStopped
    await world.retry(SUCCEEDS, async () => {
      for (const [at, id] of messages)
        if (at >= offset && (mayHaveCopied || copied.has(id)) && !to.own.has(id)) world.mayRepeat.add(id)
      mayHaveCopied = true
      await resetLink({ ...options, start: isFirst ? 'first' : { offset } })
    })
  }
}
