/** The Redis keys as plain arrays. A message is represented by its position in the log. */
import { ID_MAX, readId } from '../../../wire/redis/entry-id.ts'
import type { ListEnd, Operation } from '../../../wire/redis/operations.ts'

interface Pending {
  id: bigint
  consumer: string
  atMs: number
  deliveries: number
}

interface Group {
  lastId: bigint
  consumers: Set<string>
  pending: Pending[]
}

interface Stream {
  untilMs?: number
  kind: 'stream'
  entries: { id: bigint; message: string }[]
  lastId: bigint
  groups: Map<string, Group>
}

type Value = { kind: 'value'; message: string; untilMs: number }
/** From left to right. */
type List = { kind: 'list'; messages: string[]; untilMs?: number }
type Key = Value | List | Stream

/** A text is a failure. */
export type Expected = string | Record<string, unknown>

export class RedisModel {
  readonly keys = new Map<string, Key>()
  /** The keys that have not existed since the last `watch`. */
  readonly stillMissing = new Set<string>()
  #nowMs = 0
  #wallMs = 0

  begin(nowMs: number, wallMs: number): void {
    this.#nowMs = nowMs
    this.#wallMs = wallMs
    for (const [name, key] of this.keys) if ((key.untilMs ?? Infinity) <= nowMs) this.keys.delete(name)
  }

  watch(name: string): void {
    if (!this.keys.has(name)) this.stillMissing.add(name)
  }

  nextAt(name: string, end: ListEnd): string | undefined {
    const key = this.keys.get(name)
    return key?.kind === 'list' ? key.messages.at(end === 'left' ? 0 : -1) : undefined
  }

  apply(operation: Operation, messages: string[]): Expected {
    const expected = this.#apply(operation, messages)
    for (const [name, key] of this.keys) if (key.kind === 'list' && key.messages.length === 0) this.keys.delete(name)
    for (const name of this.keys.keys()) this.stillMissing.delete(name)
    return expected
  }

  #apply(operation: Operation, messages: string[]): Expected {
    const { name } = operation
    const key = this.keys.get(name)
    switch (operation.type) {
      case 'describe':
        if (key?.kind === 'value') return { kind: 'value', logRange: [key.message], ttlMs: key.untilMs - this.#nowMs }
        return {
          kind: key?.kind ?? 'none',
          length: (key?.kind === 'list' ? key.messages : key?.entries)?.length ?? 0,
          ttlMs: key && (key.untilMs ?? Infinity) - this.#nowMs,
        }
      case 'delete':
        return { count: Number(this.keys.delete(name)) }
      case 'expire':
        return this.#onValue(operation, key, '')
      case 'put':
        return key && key.kind !== 'value' ? 'wrongKind' : this.#onValue(operation, key, messages[0]!)
      case 'push':
        return this.#push(name, operation.end, messages)
      case 'pop':
        return this.#pop(operation)
      case 'peek':
      case 'remove':
        return key && key.kind !== 'list' ? 'wrongKind' : onList(operation, key)
      default: {
        if (key === undefined && !('creates' in operation && operation.creates)) return 'noKey'
        const stream = key ?? { kind: 'stream', entries: [], lastId: 0n, groups: new Map() }
        this.keys.set(name, stream)
        return stream.kind === 'stream' ? this.#onStream(operation, stream, messages) : 'wrongKind'
      }
    }
  }

  #onValue(operation: Operation<'put' | 'expire'>, value: Key | undefined, message: string): Expected {
    const { name, ttlMs = Infinity } = operation
    const untilMs = ttlMs === 'kept' ? (value?.untilMs ?? Infinity) : this.#nowMs + ttlMs
    if (operation.type === 'put') return this.keys.set(name, { kind: 'value', message, untilMs }) && {}
    if (value === undefined) return { count: 0 }
    value.untilMs ??= Infinity
    const isEndless = value.untilMs === Infinity
    const holds = {
      none: isEndless,
      some: !isEndless,
      longer: untilMs > value.untilMs,
      shorter: untilMs < value.untilMs,
    }
    if (!operation.when.every((each) => holds[each])) return { count: 0 }
    value.untilMs = untilMs
    if (ttlMs === 0) this.keys.delete(name)
    return { count: 1 }
  }

  #push(name: string, end: ListEnd, messages: string[]): Expected {
    const list = this.keys.get(name) ?? { kind: 'list', messages: [] }
    if (list.kind !== 'list') return 'wrongKind'
    this.keys.set(name, list)
    return {
      length: end === 'right' ? list.messages.push(...messages) : list.messages.unshift(...messages.toReversed()),
    }
  }

  #pop({ name: first, others = [], end, max, to }: Operation<'pop'>): Expected {
    const name = [first, ...others].find((each) => this.keys.has(each))
    const list = this.keys.get(name!)
    if (list === undefined) return { name: undefined, logRanges: [] }
    if (list.kind !== 'list' || (to && max > 0 && (this.keys.get(to.name) ?? list).kind !== 'list')) return 'wrongKind'
    const { messages } = list
    const logRanges =
      end === 'left' ? messages.splice(0, max) : messages.splice(Math.max(0, messages.length - max)).reverse()
    if (to && max > 0) this.#push(to.name, to.end, logRanges)
    return { name, logRanges }
  }

  #onStream(operation: Operation, stream: Stream, messages: string[]): Expected {
    const { entries, lastId, groups } = stream
    switch (operation.type) {
      case 'append': {
        const given = operation.id === undefined ? BigInt(this.#wallMs) << 64n : readId(operation.id)
        const mayRise = operation.id === undefined || (operation.isLowest && given >> 64n === (lastId + 1n) >> 64n)
        const id = mayRise && given <= lastId ? lastId + 1n : given
        if (lastId === ID_MAX || id + BigInt(messages.length - 1) > ID_MAX) return 'noIdsLeft'
        if (id <= lastId) return 'idTooLow'
        entries.push(...messages.map((message, i) => ({ id: id + BigInt(i), message })))
        stream.lastId = entries.at(-1)!.id
        return { id }
      }
      case 'trim': {
        const { id = '0-0', length = Infinity, max = Infinity } = operation
        const count = Math.max(entries.length - length, entries.filter((each) => each.id < readId(id)).length)
        return { count: entries.splice(0, Math.min(count, max)).length }
      }
      case 'erase':
        stream.entries = entries.filter(({ id }) => !operation.ids.map(readId).includes(id))
        return { count: entries.length - stream.entries.length }
      case 'range': {
        const within = entries.filter(({ id }) => id >= readId(operation.from) && id <= readId(operation.to))
        return { ranges: (operation.isReversed ? within.reverse() : within).slice(0, operation.max), lastId }
      }
      case 'inspect':
        if (operation.group !== undefined && !groups.has(operation.group)) return 'noGroup'
        return { length: entries.length, lastId, groupCount: groups.size }
      case 'createGroup':
        if (groups.has(operation.group)) return 'groupExists'
        groups.set(operation.group, { lastId: 0n, consumers: new Set(), pending: [] })
        return this.#onStream({ ...operation, type: 'moveGroup' }, stream, [])
      default: {
        const { group: name } = operation as Operation<'deleteGroup'>
        if (!groups.has(name)) return 'noGroup'
        if (operation.type === 'deleteGroup') return { count: Number(groups.delete(name)) }
        return onGroup(operation, stream, groups.get(name)!, this.#nowMs)
      }
    }
  }
}

function onList(operation: Operation<'peek' | 'remove'>, list: List | undefined): Expected {
  const { messages = [] } = list ?? {}
  if (operation.type === 'remove') {
    const named = operation.messages.map(({ index, position }) => `${index} ${position}`)
    const { from, max } = operation.search ?? {}
    const found = (from === 'right' ? messages.toReversed() : messages).filter((each) => named.includes(each))
    if (list !== undefined) list.messages = messages.filter((each) => !found.slice(0, max).includes(each))
    return { count: messages.length - (list?.messages.length ?? 0) }
  }
  const { start, stop } = operation
  return {
    messages: messages.slice(start, stop === -1 ? undefined : stop + 1),
  }
}

function onGroup(operation: Operation, { entries, lastId }: Stream, group: Group, nowMs: number): Expected {
  const consumer = 'consumer' in operation ? (operation.consumer ?? '') : ''
  const entryOf = (id: bigint) => entries.find((each) => each.id === id)
  const drop = (test: (each: Pending) => boolean) => {
    const { length } = group.pending
    group.pending = group.pending.filter((each) => !test(each))
    return { count: length - group.pending.length }
  }
  const hold = (id: bigint, deliveries: number, atMs = nowMs) => {
    drop((each) => each.id === id)
    group.pending = [...group.pending, { id, consumer, atMs, deliveries }].sort((a, b) => (a.id < b.id ? -1 : 1))
    return entryOf(id)!
  }
  const pendingFrom = (from: string) => group.pending.filter(({ id }) => id >= readId(from))
  const isNew = !group.consumers.has(consumer)
  if (consumer !== '' && operation.type !== 'listPending') group.consumers.add(consumer)
  switch (operation.type) {
    case 'moveGroup':
      group.lastId = operation.after === undefined ? lastId : readId(operation.after)
      return {}
    case 'addConsumer':
      return { count: Number(isNew) }
    case 'deleteConsumer':
      group.consumers.delete(consumer)
      return drop((each) => each.consumer === consumer)
    case 'acknowledge':
      return drop(({ id }) => operation.ids.map(readId).includes(id))
    case 'take': {
      const ranges = entries.filter(({ id }) => id > group.lastId).slice(0, operation.max)
      group.lastId = ranges.at(-1)?.id ?? group.lastId
      return { ranges: ranges.map((entry) => (operation.holds ? hold(entry.id, 1) : entry)) }
    }
    case 'retake': {
      const own = pendingFrom(operation.from).filter((each) => each.consumer === consumer)
      return {
        ranges: own
          .slice(0, operation.max)
          .map(({ id, deliveries }) => (entryOf(id) ? hold(id, deliveries + 1) : { id })),
      }
    }
    case 'listPending': {
      const { from, to, minIdleMs, max } = operation
      const rows = pendingFrom(from).map(({ atMs, ...row }) => ({ ...row, idleMs: nowMs - atMs }))
      const isListed = (row: (typeof rows)[number]) =>
        row.id <= readId(to) && row.idleMs >= minIdleMs && (consumer || row.consumer) === row.consumer
      return { entries: rows.filter(isListed).slice(0, max) }
    }
    case 'claim': {
      const { ids, minIdleMs, delivers, deliveries, idleMs = 0, isForced, after = '0-0' } = operation
      if (readId(after) > group.lastId) group.lastId = readId(after)
      const ranges = ids.map(readId).flatMap((id) => {
        const pending = group.pending.find((each) => each.id === id)
        if (entryOf(id) === undefined) drop((each) => each.id === id)
        if (entryOf(id) === undefined || (pending ? nowMs - pending.atMs < minIdleMs : !isForced)) return []
        return [hold(id, deliveries ?? (pending?.deliveries ?? 1) + Number(delivers), nowMs - idleMs)]
      })
      return { ranges }
    }
    default: {
      const { from, max, minIdleMs, delivers } = operation as Operation<'claimIdle'>
      const [left, ranges, dropped] = [pendingFrom(from), [] as unknown[], [] as bigint[]]
      for (let looks = 0; looks < 10 * max && ranges.length + dropped.length < max && left.length > 0; looks++) {
        const { id, atMs, deliveries } = left.shift()!
        if (entryOf(id) === undefined) drop((each) => each.id === id && dropped.push(id) > 0)
        else if (nowMs - atMs >= minIdleMs) ranges.push(hold(id, deliveries + Number(delivers)))
      }
      return { ranges, dropped, next: left[0]?.id ?? 0n }
    }
  }
}
