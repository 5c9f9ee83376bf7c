/** What a name stands for in the keyspace (wire/keyspace/operations.ts), and what operations have to work with. */
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { type KeyKind, type SealedIds, VALUE_STORE } from '../../../wire/keyspace/operations.ts'
import type { Failure, KeyDescription } from '../../../wire/keyspace/results.ts'
import { isIdleList } from '../lifecycle/queues.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { type Queue, type Session, type State, type Stream, settingOf } from '../state/state.ts'
import type { LatestRow } from '../stream/latest.ts'
import type { Partition } from '../stream/partition.ts'

export interface ReadScope {
  readonly state: State
  readonly session: Session
  /** In machine time. */
  readonly nowMs: number
  readonly sealed: readonly SealedIds[]
}

export interface WriteScope extends ReadScope {
  readonly context: ApplyContext
  readonly frame: PublishFrame
  /** The number of the operation's first message in the frame. */
  message: number
}

export const wrongKind: Failure = { failure: 'wrongKind' }
export const noKey: Failure = { failure: 'noKey' }

export function rejected({ code, message }: Rejection): Failure {
  return { failure: 'rejected', code, message }
}

/** A queue or a stream that a client of another protocol has declared hides a value of the same name. */
export function kindOf(state: State, name: string): KeyKind {
  if (name === VALUE_STORE) return 'other'
  const stream = state.streams.get(name)
  if (stream !== undefined) return stream.partitions.length === 1 && stream.latest === undefined ? 'stream' : 'other'
  const queue = state.queues.get(name)
  if (queue === undefined || isIdleList(state, queue)) return valueAt(state, name) === undefined ? 'none' : 'value'
  return queue.group === undefined && queue.owner === undefined ? 'list' : 'other'
}

export function storeOf({ streams }: State): Stream | undefined {
  const store = streams.get(VALUE_STORE)
  return store !== undefined && store.maxBytes > 0 ? store : undefined
}

/** The timer of the store may be behind, if many values expire together. */
export function valueAt(state: State, name: string): LatestRow | undefined {
  const row = storeOf(state)?.latest?.get(name)
  return row !== undefined && row.expiresMs > state.timeMs ? row : undefined
}

export function streamAt(state: State, name: string): Stream | Failure {
  const kind = kindOf(state, name)
  return kind === 'stream' ? state.streams.get(name)! : kind === 'none' ? noKey : wrongKind
}

/** Delayed messages and those in flight are not in the list. */
export function listLength({ backlog }: Queue): number {
  return backlog.ready + backlog.suspects
}

/** Call it after a removal. Other clients may fill a declared queue next, and then a pop may use either end. */
export function releaseDirection(queue: Queue): void {
  if (!queue.isTransient && listLength(queue) === 0) queue.pushedAt = undefined
}

export function streamLength({ first, next, deleted }: Partition): number {
  return next - first - (deleted?.count ?? 0)
}

export function streamVersion({ id, partitions }: Stream): string {
  const partition = partitions[0]!
  return `stream ${id} ${partition.next} ${partition.stable} ${streamLength(partition)}`
}

export function describe({ state, nowMs }: Pick<ReadScope, 'state' | 'nowMs'>, name: string): KeyDescription {
  const kind = kindOf(state, name)
  if (kind === 'value') {
    const { offset, index, position, expiresMs } = valueAt(state, name)!
    const place = { index, position, count: 1 }
    return {
      kind,
      version: `value ${storeOf(state)!.id} ${offset}`,
      length: 0,
      ttlMs: Math.max(0, expiresMs - nowMs),
      place,
    }
  }
  if (kind === 'stream') {
    const stream = state.streams.get(name)!
    return { kind, version: streamVersion(stream), length: streamLength(stream.partitions[0]!) }
  }
  const queue = kind === 'list' ? state.queues.get(name)! : undefined
  const length = queue === undefined ? 0 : listLength(queue)
  const version = length === 0 ? '' : `list ${queue!.id} ${queue!.published} ${length}`
  if (queue === undefined) return { kind, version, length }
  return { kind, version, length, expiresMs: settingOf(state, queue, 'expiresMs'), isDeclared: !queue.isTransient }
}
