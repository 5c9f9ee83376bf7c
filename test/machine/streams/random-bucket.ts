/** Draws the commands for the bucket in random logs, late, twice and damaged too, and follows each object's life. */
import { expect } from 'vitest'
import { type Machine, type NodeCommand, PAGE_BYTES } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { type Chooser, withoutUndefined } from '../random/draws.ts'
import type { TestFrame } from '../support/frames.ts'

export const BUCKET_CASES = [
  'an object',
  'a damaged object',
  'a lost object',
  'a borrowed object',
  'a claim',
  'a replaced object',
  'a released object',
  'a removed object',
  'a deleted object',
]

export class RandomBucket {
  readonly #random: Chooser
  readonly #machine: Machine
  readonly #session: number
  readonly #sent: NodeCommand[] = []
  /** For each live key: its segment, and the time until which a backup may rely on it. */
  readonly #live = new Map<string, { readonly name: string; readonly pages: number; readonly neededMs: number }>()
  /** The keys that were ever on the deletion list. */
  readonly #condemned = new Set<string>()
  #sequence = 0
  #folders = 0

  constructor(random: Chooser, machine: Machine, session: number) {
    this.#random = random
    this.#machine = machine
    this.#session = session
  }

  draw(): TestFrame[] {
    const random = this.#random
    const command = random.maybe(0.25, ...this.#sent) ?? this.#nodeCommand()
    const damage = random.chance(0.1) && {
      [random.pick(Object.keys(command))]: random.pick([-1, 2 ** 40, 'X', null, [7]]),
    }
    this.#sent.push({ ...command, ...damage })
    const stamp = { session: this.#session, epoch: this.#session, seen: this.#sequence, sequence: ++this.#sequence }
    const own: TestFrame = random.chance(0.5)
      ? { kind: 'control', ...stamp, command: withoutUndefined(this.#command()) }
      : { kind: 'publish', ...stamp, topics: ['cold'], sizes: [5_000], attributes: { stream: 'cold' } }
    return [own, { kind: 'node', command: this.#sent.at(-1)! }]
  }

  /** Call it after each entry. Returns the cases that the entry has reached. */
  check(): string[] {
    const { bucket, timeMs } = this.#machine
    if (bucket.current === undefined) return []
    const [{ claim, deletions, deleteAfterMs, faultyKeys, isReleasing, path }, offloaded, seen] = [
      bucket.current,
      bucket.offloaded(),
      [] as string[],
    ]
    for (const [key, { name, neededMs }] of this.#live) {
      // A release schedules the deletions over several entries, so an object may not be among them yet.
      if (bucket.segment(name)?.object?.key === key || (isReleasing && !deletions.has(key))) continue
      if (key.startsWith(path)) expect(deletions.get(key)?.dueMs).toBeGreaterThanOrEqual(neededMs)
      seen.push(bucket.segment(name) ? 'a replaced object' : 'a removed object')
      this.#live.delete(key)
    }
    for (const key of deletions.keys()) this.#condemned.add(key)
    if (isReleasing) return ['a released object']
    expect([...deletions.keys()].filter((key) => !key.startsWith(path))).toEqual([])
    if (claim !== undefined) seen.push('a claim')
    if (this.#condemned.size > deletions.size) seen.push('a deleted object')
    for (const { name, pages, object } of offloaded) {
      const known = this.#live.get(object.key) ?? { pages, neededMs: 0 }
      expect([this.#condemned.has(object.key), pages]).toEqual([false, known.pages])
      this.#live.set(object.key, { name, pages, neededMs: Math.max(known.neededMs, timeMs + deleteAfterMs) })
      seen.push(object.isLost ? 'a lost object' : object.isDamaged ? 'a damaged object' : 'an object')
      if (!object.key.startsWith(path)) seen.push('a borrowed object')
    }
    const due = [...deletions.values()].map(({ dueMs }) => dueMs)
    expect(due).toEqual(due.toSorted((a, b) => a - b))
    expect(bucket.usage()).toMatchObject({
      objects: offloaded.length,
      objectBytes: offloaded.reduce((sum, { object }) => sum + object.bytes, 0),
      offloadedBytes: offloaded.reduce((sum, { pages }) => sum + pages * PAGE_BYTES, 0),
      deletionBytes: [...deletions.values()].reduce((sum, { bytes }) => sum + bytes, 0),
      lost: offloaded.filter(({ object }) => object.isLost).length,
      borrowed: offloaded.filter(({ object }) => !object.key.startsWith(path)).length,
    })
    const faulty = offloaded.filter(({ object }) => object.isLost || object.isDamaged)
    expect(faultyKeys).toEqual(new Set(faulty.map(({ object }) => object.key)))
    return seen
  }

  #command(): ControlCommand {
    const [random, { bucket, streams }] = [this.#random, this.#machine]
    const url = random.oneOf('s3://one', 's3://one', 's3://one_replica', 's3://two/p', 'no good')
    const set = { type: 'setBucket', url, deleteAfterMs: random.maybe(0.8, 1_000, 60_000, 0) } as const
    const declare = {
      type: 'declareStream',
      stream: 'cold',
      retention: {},
      segmentBytes: 16_384,
      offload: true,
    } as const
    if (bucket.current === undefined) return set
    if (streams.metadata('cold') === undefined) return declare
    return random.pick<ControlCommand>([
      { ...set, ...random.maybe(0.5, this.#claim()) },
      { ...declare, stream: random.pick(streams.allMetadata()).name },
      {
        type: 'acceptObjectLoss',
        key: random.maybe(0.8, ...[...bucket.current.faultyKeys].sort()) ?? random.pick([...this.#live.keys(), 'x']),
      },
      {
        type: 'setRetention',
        stream: 'cold',
        retention: random.oneOf({}, { count: 2 }, { ageMs: 100 }, { bytes: 9_000 }),
      },
      { type: random.oneOf('trimStream', 'deleteStream'), stream: 'cold', partition: 0 },
    ])
  }

  /** No folder is used twice. */
  #claim() {
    const [random, { appliedIndex, bucket }] = [this.#random, this.#machine]
    const formerFolder = bucket.current!.folder
    const folder = formerFolder === '' || random.chance(0.15) ? `h${this.#folders++}` : formerFolder
    return { formerFolder, folder, claim: `claim.1-7-${Math.max(0, appliedIndex - random.below(9))}` }
  }

  #nodeCommand(): NodeCommand {
    const [random, { bucket }] = [this.#random, this.#machine]
    const { name = '', folder, path, deletions } = bucket.current ?? {}
    if (!folder || random.chance(0.05)) return { type: 'folderChosen', folder: random.oneOf('f', 'g') }
    if (random.chance(0.1)) return { type: 'claimWritten', url: bucket.usage()!.url, ...this.#claim() }
    if (this.#live.size > 0 && random.chance(0.4))
      return {
        type: 'objectsChecked',
        keys: [...this.#live.keys()].slice(random.below(2)),
        isDamaged: random.chance(0.8),
      }
    const segment = random.maybe(0.8, ...bucket.offloaded(), ...[...bucket.unoffloaded()].map((each) => each.segment))
    if (segment === undefined) return { type: 'objectsDeleted', keys: [...deletions!.keys()].slice(0, 2) }
    const [key, formerKey] = [`${path}${segment.name}.${this.#sent.length}`, random.maybe(0.8, segment.object?.key)]
    return withoutUndefined({
      type: 'offloaded',
      bucket: name,
      key,
      pages: segment.pages,
      bytes: 1 + random.below(999),
      formerKey,
      isLost: random.maybe(0.3, true, false),
    })
  }
}
