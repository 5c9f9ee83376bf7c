/** Draws random Redis transactions, encodes them, and tells the machine the ids that it has sealed. */

import { type Effect, idAt, isMarker, type Machine, type StreamRange } from '../../../node/machine/index.ts'
import { encodeSection } from '../../../node/redis-keyspace/section.ts'
import { type Attempt, encodePipeline } from '../../../wire/frames/pipeline.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { ID_MAX, idText } from '../../../wire/redis/entry-id.ts'
import {
  type Condition,
  type IdRange,
  type ListEnd,
  type Operation,
  type OperationFields,
  type OperationType,
  type RedisTransaction,
  VALUE_STORE,
} from '../../../wire/redis/operations.ts'
import type { PipelineResult } from '../../../wire/redis/results.ts'
import type { Chooser } from '../random/draws.ts'
import type { Sender, TestFrame } from '../support/frames.ts'
import { drawResident } from './resident/draw.ts'

export const countOf = (operation: Operation) => ('count' in operation ? operation.count : 0)

export function pipelineFrame(
  sender: Sender & { sequence: number },
  transactions: readonly RedisTransaction[],
  size = 2,
  attempt: Attempt = 'short',
): Extract<TestFrame, { kind: 'publish' }> {
  const messages = transactions
    .flatMap(({ operations }) => operations)
    .flatMap((each) => Array<Operation>(countOf(each)).fill(each))
  const topicOf = ({ type, name }: Operation) =>
    type === 'put' ? storeDestination(VALUE_STORE) : type === 'push' ? `#${name}` : name
  return {
    kind: 'publish',
    session: sender.session,
    epoch: sender.epoch,
    sequence: sender.sequence,
    seen: sender.sequence - 1,
    topics: messages.length > 0 ? messages.map(topicOf) : [''],
    sizes: messages.length > 0 ? messages.map(() => size) : [0],
    attributes: messages.length > 0 ? messages.map(({ type, name }) => (type === 'put' ? { key: name } : {})) : {},
    pipeline: transactions.some((each) => each.commands ?? each.contents)
      ? encodeSection(transactions, attempt)
      : encodePipeline(transactions),
  }
}

export function pipelineResultOf(effects: readonly Effect[]): PipelineResult | undefined {
  return effects.findLast((effect) => effect.type === 'pipelineResult')?.result
}

export class RandomRedisClient {
  /** The runs in segments, by the id of their stream. */
  readonly sealed = new Map<number, StreamRange[]>()
  readonly #random: Chooser
  readonly #machine: Machine
  readonly #names: Record<'values' | 'lists' | 'streams', readonly string[]>

  constructor(random: Chooser, machine: Machine, names: Record<'values' | 'lists' | 'streams', readonly string[]>) {
    this.#random = random
    this.#machine = machine
    this.#names = names
  }

  learn(effects: readonly Effect[]): void {
    for (const effect of effects) {
      const [stream, partition] = effect.type === 'seal' ? effect.segment.name.split('-').map(Number) : []
      if (effect.type !== 'seal' || partition !== 0) continue
      const runs = Array.from({ length: effect.ranges.ranges }, (_, row) => effect.ranges.range(row))
      this.sealed.set(stream!, [...(this.sealed.get(stream!) ?? []), ...runs])
    }
  }

  /** Adds what the machine would need now. */
  withIds(transaction: RedisTransaction): RedisTransaction {
    const provided = new Map<number, { streamId: number; offsets: [string, number][]; runs: IdRange[] }>()
    for (;;) {
      const complete = { ...transaction, sealed: [...provided.values()] }
      const [need] = this.#machine.redis.needsOf(complete)
      if (need === undefined) return this.#withLoaded(complete)
      const { streamId } = need
      const [runs, known] = [this.sealed.get(streamId)!, provided.get(streamId) ?? { streamId, offsets: [], runs: [] }]
      provided.set(streamId, known)
      if ('ids' in need) {
        const offsets = runs.flatMap((run) =>
          Array.from({ length: run.count }, (_, i) => [run, run.offset + i] as const),
        )
        for (const id of need.ids) {
          const found = offsets.find(([run, offset]) => idAt(run, offset) >= id)
          known.offsets.push([idText(id), found?.[1] ?? offsets.at(-1)![1] + 1])
        }
      } else known.runs = runs.map((run) => [run.offset, run.count, isMarker(run) ? '' : idText(idAt(run, run.offset))])
    }
  }

  /** Loads all sealed entries of the offloading streams, and calls every fifth one lost. */
  #withLoaded(transaction: RedisTransaction): RedisTransaction {
    const streams = new Set(transaction.operations.map(({ name }) => this.#machine.streams.metadata(name)))
    const entries = [...streams].flatMap((stream) =>
      (stream?.offload ? (this.sealed.get(stream.id) ?? []) : []).flatMap(({ offset, count }) =>
        Array.from({ length: count }, (_, i) => [stream!.id, offset + i] as const),
      ),
    )
    const lost = entries.filter(([, offset]) => offset % 5 === 0)
    return entries.length === 0 ? transaction : { ...transaction, loaded: { entries, lost } }
  }

  transaction(): RedisTransaction {
    const operations = Array.from({ length: this.#random.oneOf(1, 1, 2, 6) }, () => this.#operation())
    const conditions = this.#random.chance(0.3) ? this.#nextElementConditions() : []
    return { operations, conditions, isStrict: this.#random.chance(0.1) }
  }

  residentTransaction(): RedisTransaction {
    const mixed = () => this.withIds(this.transaction())
    return drawResident(this.#random, this.#machine, Object.values(this.#names).flat(), mixed)
  }

  /** The condition names the element at the same end, the one at the other end, or one that an earlier peek listed. */
  #nextElementConditions(): Condition[] {
    const random = this.#random
    const name = random.pick(this.#names.lists)
    const nextAt = random.oneOf<ListEnd>('left', 'right')
    const listed = this.handles.get(name) ?? []
    const element =
      listed.length > 0 && random.chance(0.2)
        ? random.pick(listed)
        : this.#machine.redis.nextPopped(name, random.oneOf(nextAt, 'left', 'right'))
    return element === undefined ? [] : [{ name, messages: [element], nextAt }]
  }

  #operation(): Operation {
    const random = this.#random
    const { values, lists, streams } = this.#names
    const weights = {
      append: 8,
      take: 4,
      push: 4,
      pop: 3,
      createGroup: 2,
      erase: 2,
      claim: 2,
      delete: 0.5,
      deleteGroup: 0.3,
    }
    const [stream, list] = [random.pick(streams), random.pick(lists)]
    const rows = this.#rows(stream, list)
    const type = random.rowOf(rows, weights)
    const own = ['put', 'expire'].includes(type)
      ? random.pick(values)
      : /push|pop|peek|remove/.test(type)
        ? list
        : stream
    const name =
      type === 'delete' || random.chance(type === 'expire' ? 0.6 : 0.1)
        ? random.pick([...values, ...lists, ...streams])
        : own
    return { type, name, ...rows[type](), isChained: random.maybe(0.1, true) } as Operation
  }

  #rows(stream: string, list: string): { [Type in OperationType]: () => OperationFields[Type] } {
    const random = this.#random
    const known = this.knownIds.get(stream) ?? []
    const id = () =>
      idText(
        ((random.chance(0.9) && known.length > 0 ? random.pick(known) : BigInt(random.oneOf(0, 5)) << 64n) +
          BigInt(random.oneOf(0, 0, 0, 1))) &
          ID_MAX,
      )
    const ids = () => Array.from({ length: random.oneOf(1, 3) }, id)
    const from = () => (random.chance(0.5) ? '0-0' : id())
    const to = () => (random.chance(0.5) ? idText(ID_MAX) : id())
    const next = () => idText(((known.at(-1) ?? 0n) + random.oneOf(0n, 1n, 2n, 1n << 64n, ID_MAX)) & ID_MAX)
    const max = () => random.oneOf(0, 1, 2, 5, 100)
    const group = () => ({ group: random.oneOf('g', 'g', 'h') })
    const consumer = () => ({ ...group(), consumer: random.oneOf('ann', 'bob') })
    const idle = () => ({ minIdleMs: random.oneOf(0, 0, 50), delivers: random.chance(0.7) })
    const after = () => random.maybe(0.8, from(), from(), next())
    return {
      describe: () => ({}),
      put: () => ({ ttlMs: random.maybe<number | 'kept'>(0.6, 30, 500, 'kept'), count: 1 }),
      expire: () => ({
        ttlMs: random.maybe(0.8, 0, 30, 500),
        when: random.oneOf([], [], ['none'], ['some', 'longer'], ['shorter']),
      }),
      delete: () => ({}),
      push: () => ({ end: random.chance(0.7) ? 'left' : 'right', count: random.oneOf(1, 3) }),
      pop: () => ({
        others: random.maybe(0.3, this.#names.lists),
        end: random.chance(0.7) ? 'right' : 'left',
        max: random.oneOf(0, 1, 1, 3),
        to: random.maybe(0.4, { name: random.pick(this.#names.lists), end: random.oneOf('left', 'right') }),
        waitMs: random.maybe(0.5, 30, 5000),
      }),
      peek: () => ({ start: random.oneOf(0, 1, -2), stop: random.oneOf(-1, -1, 0, 2) }),
      remove: () => ({
        messages: (this.handles.get(list) ?? []).filter(() => random.chance(0.5)),
        pushed: random.maybe(0.5, [0], [1, 2, 4]),
        search: random.maybe(0.4, { from: random.oneOf<ListEnd>('left', 'right'), max: random.oneOf(0, 1, 2, 9) }),
      }),
      append: () => ({
        count: random.oneOf(1, 1, 4),
        creates: random.chance(0.9),
        id: random.maybe(0.3, next()),
        isLowest: random.maybe(0.3, true),
      }),
      trim: () => ({ ...random.oneOf({ length: random.oneOf(0, 8, 30) }, { id: id() }), max: random.maybe(0.5, 2) }),
      erase: () => ({ ids: ids() }),
      range: () => ({
        from: from(),
        to: to(),
        max: max(),
        isReversed: random.chance(0.5),
        isContinued: random.chance(0.2),
      }),
      inspect: () => ({ depth: 2, group: random.maybe(0.3, 'g'), max: 2 }),
      createGroup: () => ({ ...group(), after: after(), creates: random.chance(0.8) }),
      moveGroup: () => ({ ...group(), after: after() }),
      deleteGroup: group,
      addConsumer: consumer,
      deleteConsumer: consumer,
      take: () => ({ ...consumer(), max: max(), holds: random.chance(0.9) }),
      retake: () => ({ ...consumer(), from: from(), max: max() }),
      acknowledge: () => ({ ...group(), ids: ids() }),
      listPending: () => ({
        ...group(),
        from: from(),
        to: to(),
        max: max(),
        minIdleMs: random.oneOf(0, 50),
        consumer: random.maybe(0.3, 'ann'),
      }),
      claim: () => ({
        ...consumer(),
        ...idle(),
        ids: ids(),
        isForced: random.maybe(0.3, true),
        idleMs: random.maybe(0.2, 70),
        deliveries: random.maybe(0.2, 7),
        after: random.maybe(0.1, id()),
      }),
      claimIdle: () => ({ ...consumer(), ...idle(), from: from(), max: random.oneOf(1, 3) }),
    }
  }

  /** The ids that appends have got, and the messages that the last peeks have listed. */
  readonly knownIds = new Map<string, bigint[]>()
  readonly handles = new Map<string, OperationFields['remove']['messages']>()

  note({ operations }: RedisTransaction, results: PipelineResult['results'][number]): void {
    for (const [i, result] of results.entries()) {
      const operation = operations[i]!
      const { name } = operation
      if ('messages' in result) this.handles.set(name, result.messages)
      if (!('id' in result)) continue
      const added = Array.from({ length: countOf(operation) }, (_, n) => result.id + BigInt(n))
      this.knownIds.set(name, [...(this.knownIds.get(name) ?? []), ...added].slice(-40))
    }
  }
}
