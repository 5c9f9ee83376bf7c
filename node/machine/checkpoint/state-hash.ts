/**
 * A hash of the whole state, to compare replicas at the same index (trap 26). Equal states have equal hashes. Two
 * 32-bit lanes of FNV-1a with different seeds detect divergence; they do not withstand an adversary.
 *
 * Since machine version 4 it is the hash of the checkpoint's bytes, so it covers everything that is stored. Version 3
 * hashes the fields directly, in the order of ids and names. Every build must compute the same hashes, since they
 * are used to compare replicas of different builds.
 */

import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { Timer } from '../base/timers.ts'
import { ringMembers } from '../state/consumer-ring.ts'
import { type Consumer, type Queue, type Session, type State, totalNames, type Work } from '../state/state.ts'
import { MachineCheckpoint } from './checkpoint.ts'
import { runAtOnce, type Snapshotting } from './snapshot-steps.ts'

/** How many bytes of the checkpoint are hashed in one step, which takes a fraction of a millisecond. */
const STEP_BYTES = 16 * 1024

/** Computes the hash of a snapshot in short steps. Entries may be applied between them. */
export type Hashing = Generator<undefined, string>

export function hashState(state: State): string {
  return runAtOnce(runAtOnce(snapshotForHash(state)))
}

/** Takes a snapshot for the state hash. A state of machine version 3 is hashed at once, in a single step. */
export function* snapshotForHash(state: State): Snapshotting<Hashing> {
  const hash = new Hash()
  if (state.rules.extendsCheckpoints) return hashChunks(hash, (yield* MachineCheckpoint.snapshot(state, 0)).steps())
  hashFirstVersion(hash, state)
  return hashChunks(hash, [])
}

function* hashChunks(hash: Hash, chunks: Iterable<Uint8Array | undefined>): Hashing {
  for (const chunk of chunks) {
    yield
    if (chunk !== undefined) yield* hash.bytes(chunk)
  }
  return hash.digest()
}

function hashFirstVersion(hash: Hash, state: State): void {
  hash.numbers(FIRST_MACHINE_VERSION, state.timeMs, state.wallMs, state.appliedIndex)
  for (const name of totalNames(state)) hash.numbers(state.totals[name])
  for (const boot of sorted(state.boots.values(), (boot) => boot.node)) {
    hash.text(boot.node)
    hash.numbers(boot.bootId, Number(boot.lost), boot.voidBelow, boot.voidAtMs, boot.sessions.size)
    // Hash the boot's recently opened sessions in insertion order. The order matters, as the oldest is forgotten first.
    hash.number(boot.openings.size)
    for (const opening of boot.openings) hash.numbers(...opening)
  }
  for (const session of sorted(state.sessions.values(), (session) => session.id)) hashSession(hash, session)
  for (const queue of sorted(state.queues.values(), (queue) => queue.id)) hashQueue(hash, queue)
  for (const consumer of sorted(state.consumers.values(), (consumer) => consumer.id)) hashConsumer(hash, consumer)
  for (const item of state.work) hashWork(hash, item)
  for (const queue of state.dirtyQueues) hash.numbers(queue.id)
}

function hashSession(hash: Hash, session: Session): void {
  const { attached } = session
  hash.text(session.name)
  hash.numbers(session.id, session.leaseMs, session.detachGraceMs, session.lastSequence, session.seen)
  hash.numbers(session.connection, session.open, attached?.to.epoch ?? -1, attached?.to.bootId ?? -1)
  hash.text(attached?.to.node ?? '')
  hashTimer(hash, session.lease)
  hashTimer(hash, session.grace)
  for (const outcome of sorted(session.outcomes.values(), (outcome) => outcome.sequence)) {
    hash.numbers(outcome.sequence)
    hash.text(outcome.code ?? '')
    hash.text(outcome.message ?? '')
    hash.text(JSON.stringify(outcome.result ?? null))
  }
  for (const listening of sorted(session.listeners.values(), (listening) => listening.id)) {
    hash.numbers(listening.id)
    hash.text(listening.pattern)
  }
}

function hashQueue(hash: Hash, queue: Queue): void {
  hash.text(queue.name)
  hash.numbers(queue.id, Number(queue.durable), queue.owner?.id ?? -1, queue.unsettled, queue.returning)
  hash.numbers(queue.published, queue.delivered, queue.settled, queue.redelivered, Number(queue.isDirty))
  for (const pattern of [...queue.bindings].sort()) hash.text(pattern)
  const { lists, delayed } = queue.backlog.snapshotUnkeyed()
  const { ready, returned } = lists[0]!
  hash.numbers(ready?.left ?? 0, returned?.length ?? 0, delayed?.length ?? 0)
  while (ready !== undefined && ready.left > 0) {
    const { index, position, count } = ready.next()
    hash.numbers(index, position, count)
  }
  for (const messages of [returned, delayed]) {
    while (messages !== undefined && messages.length > 0) {
      const { dueMs } = messages
      const { index, position, attempts } = messages.take()
      hash.numbers(dueMs, index, position, attempts)
    }
  }
  hashTimer(hash, queue.release)
  for (const { id } of ringMembers(queue)) hash.numbers(id)
}

function hashConsumer(hash: Hash, consumer: Consumer): void {
  const { open, held } = consumer
  hash.numbers(consumer.id, consumer.session.id, consumer.queue.id, consumer.prefetch, consumer.visibilityTimeoutMs)
  hash.numbers(consumer.nextDelivery, Number(consumer.ended), open.size, held?.length ?? -1)
  for (const range of held ?? []) hash.numbers(...range)
  for (let row = open.startRow; row < open.endRow; row++) {
    if (!open.isOpen(row)) continue
    const { index, position, attempts } = open.rangeAt(row, row + 1)
    hash.numbers(open.deliveryAt(row), index, position, attempts, open.deadlineAt(row))
  }
  hashTimer(hash, consumer.visibility)
  hash.numbers(Number(consumer.served), consumer.wait === undefined ? -2 : consumer.wait.atMs)
}

/**
 * Hashes an item of deferred work with its consumer, queue, session or boot, which the state's maps may have dropped.
 */
function hashWork(hash: Hash, item: Work): void {
  hash.text(item.type)
  switch (item.type) {
    case 'return':
      return hashConsumer(hash, item.about)
    case 'cancelConsumers':
      return hash.numbers(item.about.id, item.about.consumers.size)
    case 'deleteExclusive':
      return hash.numbers(item.about.id, item.about.exclusiveQueues.size)
    case 'detachBoot':
      hash.text(item.about.node)
      return hash.numbers(item.about.bootId, item.about.sessions.size)
  }
}

function hashTimer<T>(hash: Hash, timer: Timer<T>): void {
  hash.numbers(timer.slot < 0 ? -1 : timer.atMs)
}

function sorted<T>(items: Iterable<T>, key: (item: T) => number | string): T[] {
  return [...items].sort((a, b) => (key(a) < key(b) ? -1 : 1))
}

class Hash {
  #low = 0x811c9dc5
  #high = 0x2f0b4c47
  readonly #view = new DataView(new ArrayBuffer(8))

  number(value: number): void {
    this.#view.setFloat64(0, value)
    this.#word(this.#view.getUint32(0))
    this.#word(this.#view.getUint32(4))
  }

  numbers(...values: number[]): void {
    for (const value of values) this.number(value)
  }

  /** Includes the length, so that the boundary between adjacent strings is unambiguous. */
  text(text: string): void {
    this.#word(text.length)
    for (let i = 0; i < text.length; i++) this.#word(text.charCodeAt(i))
  }

  *bytes(bytes: Uint8Array): Generator<undefined> {
    this.#word(bytes.length)
    for (let at = 0; at < bytes.length; at += STEP_BYTES) {
      for (const byte of bytes.subarray(at, at + STEP_BYTES)) this.#word(byte)
      yield
    }
  }

  digest(): string {
    const hex = (lane: number) => (lane >>> 0).toString(16).padStart(8, '0')
    return hex(this.#high) + hex(this.#low)
  }

  #word(word: number): void {
    this.#low = Math.imul(this.#low ^ word, 0x01000193)
    this.#high = Math.imul(this.#high ^ (word >>> 15) ^ (word << 17), 0x01000193) ^ (this.#low >>> 13)
  }
}
