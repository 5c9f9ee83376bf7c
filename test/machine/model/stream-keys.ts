/** Streams with keys and stores in the reference model: all that they know follows from the list of their messages. */
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { sumOf } from './capacity.ts'
import { ANY_TEXT, type ModelState, type ModelStream } from './state.ts'

type CommandResult = Omit<OutcomeNotice, 'sequence'>
type Lasts = Map<string, { readonly offset: number; readonly bytes: number; readonly expiresMs: number }>

export interface KeyDeclaration {
  readonly keys?: boolean | undefined
  readonly latest?: boolean | undefined
  readonly maxKeys?: number | undefined
  readonly maxBytes?: number | undefined
  readonly partitions?: number
  readonly retention: object
}

export const DELETE = 1
export const UPDATE = 2

const invalid = { code: 'Validation', message: ANY_TEXT } as const
const precondition = { code: 'Precondition', message: ANY_TEXT } as const
const full = { code: 'LimitExceeded', message: ANY_TEXT } as const

export function isStore({ maxBytes }: ModelStream): boolean {
  return maxBytes > 0
}

/** The limits that the stream has after a declaration. */
export function keyLimitsOf(model: ModelState, known: ModelStream | undefined, given: KeyDeclaration) {
  const { latest = false, keys = false, maxKeys, maxBytes, partitions = 1, retention } = given
  if (latest && Object.keys(retention).length > 0) return invalid
  if (maxKeys !== undefined && (maxKeys < 1 || !(keys || latest))) return invalid
  if (maxBytes !== undefined && (maxBytes < 1 || !latest)) return invalid
  if (known !== undefined && isStore(known) !== latest) return precondition
  const had = { maxKeys: known?.maxKeys ?? 0, maxBytes: known?.maxBytes ?? 0 }
  if (!keys && !latest && had.maxKeys === 0) return had
  if (partitions > 1 || (known?.partitions.length ?? 1) > 1) return invalid
  if (had.maxKeys === 0 && (known?.partitions[0]?.messages.length || known?.delayed.length)) return precondition
  const wanted = {
    maxKeys: Math.max(had.maxKeys, maxKeys ?? (had.maxKeys || 100_000)),
    maxBytes: latest ? Math.max(had.maxBytes, maxBytes ?? (had.maxBytes || 2 ** 26)) : 0,
  }
  const mayBeUnreserved =
    had.maxKeys > 0 ? (known!.unreserved ?? []) : (['maxKeys', 'maxBytes'] as const).slice(0, latest ? 2 : 1)
  const unreserved = model.machineVersion >= 6 ? mayBeUnreserved.filter((name) => (given[name] ?? 0) <= had[name]) : []
  return { ...wanted, unreserved }
}

/** How many more keys of the cluster a stream takes up with these limits. */
export function addedKeys(known: ModelStream | undefined, wanted: Pick<ModelStream, 'maxKeys' | 'unreserved'>): number {
  return wanted.unreserved?.includes('maxKeys') ? 0 : wanted.maxKeys - (known ? countedBy(known).keys : 0)
}

/** What the stream has reserved, or else what it holds. */
export function countedBy(stream: ModelStream): { readonly keys: number; readonly storeBytes: number } {
  const { maxKeys, maxBytes, unreserved = [], delayed } = stream
  const sizes =
    unreserved.length === 0
      ? []
      : [
          ...[...lastsOf(stream).values()].map(({ bytes }) => bytes),
          ...delayed
            .filter(({ message }) => keyIn(stream, message.envelope) !== undefined)
            .map(({ message }) => message.bytes + keyIn(stream, message.envelope)!.length),
        ]
  return {
    keys: unreserved.includes('maxKeys') ? sizes.length : maxKeys,
    storeBytes: unreserved.includes('maxBytes') ? sumOf(sizes) : maxBytes,
  }
}

/** In a store, the topic stands for a missing key. */
export function keyIn(stream: ModelStream, envelope: string): string | undefined {
  const [topic, , key] = JSON.parse(envelope)
  return key ?? (isStore(stream) ? topic : undefined)
}

/** The last message of each key that has one, in the order of their offsets. */
export function lastsOf(stream: ModelStream): Lasts {
  const { messages, first } = stream.partitions[0]!
  const lasts: Lasts = new Map()
  for (const [offset, { envelope, bytes, expiresMs = Infinity, isTombstone }] of messages.entries()) {
    const key = keyIn(stream, envelope)
    if (key === undefined || offset < first) continue
    lasts.delete(key)
    if (!isTombstone) lasts.set(key, { offset, bytes: isStore(stream) ? bytes + key.length : 0, expiresMs })
  }
  return lasts
}

export function expiriesOf({ streams }: ModelState): number[] {
  const times = streams.filter(isStore).flatMap((each) => [...lastsOf(each).values()].map((last) => last.expiresMs))
  return times.filter(Number.isFinite)
}

/** Judges messages one after the other, each as if those that have passed were stored. */
export class KeyJudge {
  readonly #seen = new Map<ModelStream, { lasts: Lasts; next: number; delayed: number[] }>()
  /** What the last message that has passed does in each stream with keys. `bytes` is undefined if it deletes its key. */
  writes: { store: ModelStream; replaced: ReturnType<Lasts['get']>; bytes: number | undefined }[] = []

  rejectionOf(
    streams: readonly ModelStream[],
    envelope: string,
    bytes: number,
    attributes: MessageAttributes,
    isLater: boolean,
  ): CommandResult | undefined {
    this.writes = []
    const isNamed = ({ name }: ModelStream) => Number(name === attributes.stream)
    for (const stream of streams.filter(({ maxKeys }) => maxKeys > 0).sort((a, b) => isNamed(b) - isNamed(a))) {
      const seen = this.#seen.get(stream) ?? {
        lasts: lastsOf(stream),
        next: stream.partitions[0]!.messages.length,
        delayed: stream.delayed.flatMap(({ message }) => {
          const key = keyIn(stream, message.envelope)
          return key === undefined ? [] : [message.bytes + key.length]
        }),
      }
      const keyWrite = isNamed(stream) ? (attributes.keyWrite ?? 0) : 0
      const key = keyIn(stream, envelope)
      const condition = keyWrite >> 2
      if (key === undefined && condition > 0) return invalid
      const after = new Map(seen.lasts)
      if (key !== undefined) {
        const keyEnd = (seen.lasts.get(key)?.offset ?? -1) + 1
        if (condition > 0 && condition - 1 !== keyEnd)
          return { code: 'Conflict', message: ANY_TEXT, result: { keyEnd } }
        if (keyWrite % 4 === DELETE) after.delete(key)
        else after.set(key, { offset: seen.next, bytes: isStore(stream) ? bytes + key.length : 0, expiresMs: 0 })
      }
      const bytesOf = (lasts: Lasts) => sumOf([...lasts.values()].map((each) => each.bytes))
      if (after.size > seen.lasts.size && after.size + seen.delayed.length > stream.maxKeys) return full
      const promised = bytesOf(after) + sumOf(seen.delayed)
      const grows = (isLater ? promised : bytesOf(after)) > bytesOf(seen.lasts)
      if (isStore(stream) && grows && promised > stream.maxBytes) return full
      if (key !== undefined) {
        this.writes.push({
          store: stream,
          replaced: isLater ? undefined : seen.lasts.get(key),
          bytes: after.get(key)?.bytes,
        })
      }
      if (!isLater) this.#seen.set(stream, { ...seen, lasts: after, next: seen.next + 1 })
      else if (key !== undefined) this.#seen.set(stream, { ...seen, delayed: [...seen.delayed, bytes + key.length] })
    }
    return undefined
  }
}
