/**
 * A closed loop in one process: a message is published whenever an earlier one has been delivered from all its queues.
 * So the number of messages in flight is constant, and so is the length of a backlog.
 */
import type { Client } from '../../client/index.ts'
import { loadSdk } from '../clients/meshmq.ts'
import { inGroups } from '../in-groups.ts'
import { Latencies, type LatencySummary, sleep } from '../stats/figures.ts'
import { bodyMaker, cpuSince, type RoleControl, WARM_UP_MS } from './role.ts'

export interface ClosedLoopParams {
  readonly server: string
  /** The messages go to the topics `NAME.0.message`, `NAME.1.message` and so on, round robin. */
  readonly name: string
  readonly topics: number
  /** The queues are called `NAME.0`, `NAME.1` and so on. All of them are consumed. */
  readonly queues: number
  /** The number of queues that each message reaches. */
  readonly copies: number
  /** The number of connections that publish, round robin. */
  readonly connections: number
  readonly size: number
  /** The number of messages in flight. */
  readonly inFlight: number
  readonly seconds: number
}

export interface ClosedLoopResult {
  /** Deliveries per second during the measured time. */
  readonly rate: number
  /** From the call of `publish` to the confirmation. */
  readonly latency: LatencySummary
  readonly errors: number
  readonly lastError: string
  /** Of this process during the measured time. */
  readonly cpuSeconds: number
}

/** The most queues that one connection consumes. */
const QUEUES_PER_CONNECTION = 1_000
const PREFETCH_MIN = 10
const CONNECT_TIMEOUT_MS = 30_000

class ClosedLoop {
  readonly latencies = new Latencies()
  arrived = 0
  errors = 0
  lastError = ''
  isMeasured = false
  readonly #params: ClosedLoopParams
  readonly #publishers: readonly Client[]
  readonly #body: (id: number) => Buffer
  #sent = 0
  #unconfirmed = 0
  /** Messages that are due, but wait because too many publishes are unconfirmed. */
  #waiting = 0
  #isOver = false

  constructor(params: ClosedLoopParams, publishers: readonly Client[]) {
    this.#params = params
    this.#publishers = publishers
    this.#body = bodyMaker(params.size)
  }

  start(): void {
    this.#waiting += this.#params.inFlight
    this.#pump()
  }

  stop(): void {
    this.#isOver = true
  }

  arrive(): void {
    this.arrived += 1
    if (this.arrived % this.#params.copies !== 0) return
    this.#waiting += 1
    this.#pump()
  }

  #pump(): void {
    while (this.#waiting > 0 && this.#unconfirmed < this.#params.inFlight && !this.#isOver) {
      this.#waiting -= 1
      this.#unconfirmed += 1
      void this.#publish(this.#sent++)
    }
  }

  async #publish(id: number): Promise<void> {
    const { connections, name, topics } = this.#params
    const calledAt = performance.now()
    try {
      await this.#publishers[id % connections]!.publish(`${name}.${id % topics}.message`, this.#body(id))
      if (this.isMeasured) this.latencies.add(performance.now() - calledAt)
    } catch (error) {
      this.errors += 1
      this.lastError = String(error)
    }
    this.#unconfirmed -= 1
    this.#pump()
  }
}

export async function closedLoop(params: ClosedLoopParams, control: RoleControl): Promise<ClosedLoopResult> {
  const { connections, copies, inFlight, name, queues, seconds, server } = params
  const { connect } = await loadSdk()
  const open = () => connect({ servers: server, connectTimeoutMs: CONNECT_TIMEOUT_MS, logger: false })
  const publishers = await inGroups(connections, open)
  const consumers = await inGroups(Math.ceil(queues / QUEUES_PER_CONNECTION), open)
  const flow = new ClosedLoop(params, publishers)
  const prefetch = Math.max(PREFETCH_MIN, Math.ceil((2 * inFlight * copies) / queues))
  const arrive = () => flow.arrive()
  await inGroups(queues, (i) => consumers[i % consumers.length]!.queue(`${name}.${i}`).consume(arrive, { prefetch }))
  control.ready()
  await control.go
  flow.start()
  await sleep(WARM_UP_MS)
  flow.isMeasured = true
  const startedAt = performance.now()
  const cpu = process.cpuUsage()
  const before = flow.arrived
  await sleep(seconds * 1000)
  flow.isMeasured = false
  const rate = ((flow.arrived - before) / (performance.now() - startedAt)) * 1000
  const cpuSeconds = cpuSince(cpu)
  flow.stop()
  const clients = [...consumers, ...publishers]
  // A session whose client does not close it would stay in the cluster for a minute.
  await inGroups(clients.length, (i) => clients[i]!.close())
  const { errors, lastError, latencies } = flow
  return { rate, latency: latencies.summary(), errors, lastError, cpuSeconds }
}
