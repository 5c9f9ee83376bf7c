/** A scene with short forms of what producers send. */
import type { Effect } from '../../../../node/machine/index.ts'
import type { BatchProducer } from '../../../../wire/frames/batch.ts'
import type { ControlCommand, NamedProducer } from '../../../../wire/frames/control.ts'
import type { MessageAttributes } from '../../../../wire/message/attributes.ts'
import { scene } from '../../support/scene.ts'
import { readPartition } from '../../support/streams.ts'
import { type Client, codeOf, resultOf, type World } from '../../support/world.ts'
import type { BatchFrame } from './client.ts'

type Declaration = Partial<Extract<ControlCommand, { type: 'declareStream' }>>

interface Batch {
  readonly stream?: string
  readonly partition?: number
  readonly producer?: BatchProducer
  readonly timestampMs?: number
  readonly size?: number
  readonly from?: Client
  /** Makes it a stored batch, which has `size` bytes in all. */
  readonly decodedBytes?: number
}

/** The number of messages, or their keys, or their attributes. */
type Messages = number | readonly (string | MessageAttributes)[]

/** The first offset of a batch, or the code of its rejection. */
export function offsetOf(effects: readonly Effect[]): number | string {
  return codeOf(effects) === 'ok' ? (resultOf(effects).firstOffset as number) : codeOf(effects)
}

export function plain(id: number, sequence: number, epoch = 0): BatchProducer {
  return { id, epoch, sequence, isTransactional: false }
}

/** It has the stream `s`, which is bound to its own topic. By default the machine is restored after every entry. */
export function producerScene(declaration: Declaration = {}, given?: World, version?: number) {
  const made = scene(given, version)
  const { world, client } = made
  const declare = (stream: string, more: Declaration = {}) =>
    client.control({ type: 'declareStream', stream, retention: {}, bind: [stream], ...more })
  declare('s', declaration)
  const frameOf = (messages: Messages, batch: Batch = {}): BatchFrame => {
    const { stream = 's', partition = 0, producer, timestampMs, size = 2, from = client, decodedBytes } = batch
    const all = typeof messages === 'number' ? Array<MessageAttributes>(messages).fill({}) : messages
    const attributes = all.map((each) => (typeof each === 'string' ? { key: each } : each))
    from.seen = from.sequence - 1
    const frame = { ...from.publishAt(from.sequence), topics: all.map(() => stream), sizes: all.map(() => size) }
    from.sequence += all.length
    const stored = decodedBytes !== undefined && { stored: { count: all.length, decodedBytes } }
    return { ...frame, attributes, batch: { partition, timestampMs, producer, ...stored } }
  }
  const send = (messages: Messages, batch?: Batch) => offsetOf(world.apply(frameOf(messages, batch)))
  return {
    ...made,
    declare,
    frameOf,
    send,
    newProducer: () => resultOf(client.control({ type: 'initProducer' })).producer as number,
    /** A producer with transactions, which counts its sequences. */
    transactional(name = 'a', timeoutMs = 60_000, from = client) {
      const named = { name, ...resultOf(from.control({ type: 'initProducer', name, timeoutMs })) } as NamedProducer
      const sequences = new Map<string, number>()
      const next = (count: number, stream = 's', partition = 0): BatchProducer => {
        const sequence = sequences.get(`${stream} ${partition}`) ?? 0
        sequences.set(`${stream} ${partition}`, sequence + count)
        return { id: named.producer, epoch: named.epoch, sequence, isTransactional: true }
      }
      const add = (stream = 's', partition = 0) =>
        codeOf(from.control({ type: 'addToTransaction', ...named, partitions: [[stream, partition]] }))
      return {
        named,
        next,
        add,
        /** Adds the partition to the transaction first. */
        send(messages: Messages, batch: Batch = {}) {
          const count = typeof messages === 'number' ? messages : messages.length
          add(batch.stream, batch.partition)
          const offset = send(messages, { ...batch, from, producer: next(count, batch.stream, batch.partition) })
          if (typeof offset === 'string') next(-count, batch.stream, batch.partition)
          return offset
        },
        end: (commit: boolean) => codeOf(from.control({ type: 'endTransaction', ...named, commit })),
      }
    },
    offsets: (stream = 's') => world.machine.streams.partition(stream, 0)!.offsets,
    /** The offsets that a reader of committed messages gets. */
    read: (stream = 's') => readPartition(world.machine, stream, 0).map(([offset]) => offset),
  }
}
