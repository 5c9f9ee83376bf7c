/**
 * The workloads `kafka`, `redis` and `sqs` at the same time on one cluster, so that one short run covers streams and
 * three adapters. The slots are assigned to these parts in turn, and each part's checker gets only that part's events.
 */
import { type Event, NEMESIS, type Operation } from '../history.ts'
import type { CheckContext, CheckResult, Workload } from '../workload.ts'
import { kafka } from './kafka/kafka.ts'
import { redis } from './redis/redis.ts'
import { sqs } from './sqs/sqs.ts'

interface Part {
  readonly workload: Workload
  /**
   * The workload's operation that the combined history records as `publish`. Its other operations get the workload's
   * name as a prefix.
   */
  readonly publish: string
}

const PUBLISH = 'publish'
const PARTS: readonly Part[] = [
  { workload: kafka, publish: 'produce' },
  { workload: redis, publish: 'xadd' },
  { workload: sqs, publish: 'send' },
]

export const adapters: Workload = {
  name: 'adapters',
  about: 'the workloads kafka, redis and sqs together on one cluster (needs the package ioredis)',
  concurrency: 9,
  rate: 90,
  minSuccesses: { publish: 60, 'kafka.commit': 5, 'kafka.records': 10, 'redis.settled': 20, 'sqs.settled': 20 },
  livenessOperation: PUBLISH,
  needsSockets: true,
  nodeOptions: Object.assign({}, ...PARTS.map(({ workload }) => workload.nodeOptions)),

  async setup(context) {
    if (context.concurrency < PARTS.length) throw new Error(`--concurrency must be at least ${PARTS.length}`)
    for (const part of PARTS) await part.workload.setup({ ...context, concurrency: slotsOf(part, context.concurrency) })
  },

  generator({ random, concurrency }) {
    const generators = new Map(
      PARTS.map((part) => {
        const context = { random: random.fork(part.workload.name), concurrency: slotsOf(part, concurrency) }
        return [part, part.workload.generator(context)]
      }),
    )
    const renamed = (part: Part, { f, value }: Operation): Operation => ({ f: outerName(part, f), value })
    return {
      next(outerSlot) {
        const { part, slot } = locate(outerSlot, concurrency)
        const operation = generators.get(part)!.next(slot)
        return operation && renamed(part, operation)
      },
      drain(outerSlot) {
        const { part, slot } = locate(outerSlot, concurrency)
        const operations = generators.get(part)!.drain(slot)
        return operations.map((operation) => renamed(part, operation))
      },
    }
  },

  async open(context) {
    const { part, ...position } = locate(context.process, context.concurrency)
    const client = await part.workload.open({
      ...context,
      ...position,
      emit: (name, f, value) => context.emit(outerName(part, name), outerName(part, f), value),
    })
    return {
      invoke: ({ f, value }) => client.invoke({ f: innerName(part, f), value }),
      close: () => client.close(),
    }
  },

  check(history, context) {
    const results = PARTS.map((part) => checkPart(part, history, context))
    const worst = results.find(({ valid }) => valid === false) ?? results.find(({ valid }) => valid === 'unknown')
    return {
      ...(worst ?? { valid: true }),
      anomalies: results.flatMap(({ anomalies }) => anomalies),
      counts: Object.assign({}, ...results.map(({ counts }) => counts)),
    }
  },
}

function checkPart(part: Part, history: readonly Event[], { concurrency, nodes }: CheckContext): CheckResult {
  const { name, check } = part.workload
  const own = history.filter(({ process }) =>
    typeof process === 'number'
      ? locate(process, concurrency).part === part
      : process === NEMESIS || process.startsWith(`${name}.`),
  )
  const events = own.map((event, index): Event => {
    const { process, f } = event
    if (process === NEMESIS) return { ...event, index }
    const inner = typeof process === 'number' ? locate(process, concurrency).process : innerName(part, process)
    return { ...event, index, process: inner, f: innerName(part, f) }
  })
  const { valid, reason, anomalies, counts } = check(events, { concurrency: slotsOf(part, concurrency), nodes })
  return {
    valid,
    ...(reason !== undefined && { reason: `${name}: ${reason}` }),
    anomalies: anomalies.map(({ type, message, events }) => {
      return { type, message: `${name}: ${message}`, events: events.map((index) => own[index]!.index) }
    }),
    counts: Object.fromEntries(Object.entries(counts).map(([key, count]) => [`${name}.${key}`, count])),
  }
}

function slotsOf(part: Part, concurrency: number): number {
  return Math.ceil((concurrency - PARTS.indexOf(part)) / PARTS.length)
}

interface Position {
  readonly part: Part
  readonly slot: number
  readonly process: number
  readonly concurrency: number
}

/**
 * Returns which of the combined workloads a process runs, and its slot and process number within that workload. The
 * first process of a slot has the slot's number.
 */
function locate(process: number, allSlots: number): Position {
  const part = PARTS[(process % allSlots) % PARTS.length]!
  const slot = Math.floor((process % allSlots) / PARTS.length)
  const concurrency = slotsOf(part, allSlots)
  return { part, slot, process: slot + concurrency * Math.floor(process / allSlots), concurrency }
}

function outerName({ workload, publish }: Part, name: string): string {
  return name === publish ? PUBLISH : `${workload.name}.${name}`
}

function innerName({ workload, publish }: Part, name: string): string {
  return name === PUBLISH ? publish : name.slice(workload.name.length + 1)
}
