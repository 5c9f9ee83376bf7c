/** A simple model of producers: each partition is the list of all its offsets. Streams have no retention. */
import { SEQUENCE_END } from '../../../../wire/frames/batch.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../../wire/frames/session.ts'
import { attributesOf } from '../../support/frames.ts'
import type { BatchFrame, ProducerFrame } from './client.ts'

export interface Message {
  readonly index: number
  readonly position: number
  readonly key: string | undefined
  readonly offset: number
  /** Whether its topic had bindings when it was stored, so that it goes to them once it is committed. */
  readonly isRouted?: boolean
  state: 'open' | 'committed' | 'aborted' | 'marker'
}

export interface Partition {
  first: number
  readonly messages: Message[]
}

interface Producer {
  readonly name: string | undefined
  readonly isUnknown: boolean
  epoch: number
  previousEpoch?: number | undefined
  timeoutMs: number
  wasCommitted?: boolean | undefined
  /** Whether the end of the last transaction has raised the epoch, and no other has begun. */
  isRaised?: boolean
  readonly written: Map<Partition, { epoch: number; batches: { sequence: number; count: number; offset: number }[] }>
  transaction?: Transaction | undefined
}

interface Transaction {
  readonly untilMs: number
  readonly partitions: Set<Partition>
  readonly groups: Set<string>
  readonly offsets: string[]
  readonly messages: Message[]
}

/** The code of a rejection, or the fields that the result must have. */
type Expected = string | Readonly<Record<string, number>>

export function stableOf({ first, messages }: Partition): number {
  return Math.max(first, messages.find(({ state }) => state === 'open')?.offset ?? messages.length)
}

export class ProducerModel {
  readonly streams = new Map<string, { isCompacted: boolean; config: string; partitions: Partition[] }>()
  /** The messages that bound queues and streams have got, in this order. */
  readonly routed: Message[] = []
  /** The streams to whose topics nothing else is bound, and those that have a group. */
  readonly unbound = new Set<string>()
  readonly grouped = new Set<string>()
  /** Each is `stream partition offset metadata`, by its stream and partition. There is one consumer group. */
  readonly offsets = new Map<string, string>()
  readonly #producers = new Map<number, Producer>()
  #committed: Message[] = []
  #timeMs = 0

  /** Begins an entry. */
  begin(timeMs: number): void {
    this.#timeMs = timeMs
    for (const producer of this.#producers.values()) {
      if (producer.transaction !== undefined && producer.transaction.untilMs <= timeMs) this.#fence(producer, true)
    }
    this.routed.push(...this.#committed)
    this.#committed = []
  }

  /** Adopts from `result` the id of a new producer. */
  apply(frame: ProducerFrame, index: number, number: number, result: OutcomeNotice['result']): Expected {
    return frame.kind === 'control' ? this.#command(frame.command, result) : this.#batch(frame, index, number)
  }

  #batch(frame: BatchFrame, index: number, number: number): Expected {
    if (frame.kind === 'refused') return 'DiskFull'
    const { producer: sender } = frame.batch
    const partition = this.#partition(frame.topics[0]!, frame.batch.partition)
    if (partition === undefined) return 'NotFound'
    const isRouted = !this.unbound.has(frame.topics[0]!)
    if (frame.batch.stored && (isRouted || this.grouped.has(frame.topics[0]!))) return 'Conflict'
    const [offset, count] = [partition.messages.length, frame.topics.length]
    let transaction: Transaction | undefined
    if (sender !== undefined) {
      const { id, epoch, sequence, isTransactional, addsPartition, order } = sender
      const producer = this.#producers.get(id) ?? newProducer(undefined, true)
      const written = producer.written.get(partition)
      if (producer.name === undefined ? epoch < (written?.epoch ?? 0) : epoch !== producer.epoch) return 'Fenced'
      const batches = written?.epoch === epoch ? written.batches : []
      const former = batches.slice(-5).find((each) => each.sequence === sequence && each.count === count)
      const isOutside = isTransactional && !producer.transaction?.partitions.has(partition)
      if (isOutside && !addsPartition) return 'Precondition'
      if (isOutside && producer.name === undefined) return 'UnknownProducer'
      if (former !== undefined && !isOutside) return { firstOffset: former.offset }
      const last = batches.at(-1) ?? { sequence: 0, count: 0 }
      const isNext = sequence === (last.sequence + last.count) % SEQUENCE_END
      const mayBegin = order === 'oldest' || (producer.isUnknown && order !== 'later')
      if (!isNext && (written !== undefined || !mayBegin)) return 'OutOfSequence'
      const hasOpenMessages = producer.transaction?.messages.some((each) => partition.messages[each.offset] === each)
      if (!isTransactional && hasOpenMessages) return 'Precondition'
      transaction = isTransactional ? this.#open(producer) : undefined
      transaction?.partitions.add(partition)
      producer.written.set(partition, { epoch, batches: [...batches, { sequence, count, offset }] })
      this.#producers.set(id, producer)
    }
    const state = transaction === undefined ? 'committed' : 'open'
    const messages = frame.topics.map((_, i): Message => {
      return {
        index,
        position: number * 2 ** 20 + i,
        key: attributesOf(frame, i).key,
        offset: offset + i,
        isRouted,
        state,
      }
    })
    partition.messages.push(...messages)
    if (transaction !== undefined) transaction.messages.push(...messages)
    else if (isRouted) this.routed.push(...messages)
    return { firstOffset: offset }
  }

  #command(command: ControlCommand, result: OutcomeNotice['result']): Expected {
    if (command.type === 'initProducer') return this.#init(command, result?.producer as number)
    if ('stream' in command) return this.#streamCommand(command)
    if (!('producer' in command)) throw new Error(`the model does not predict ${command.type}`)
    const producer = this.#producers.get(command.producer)
    if (producer?.name !== command.name) return 'UnknownProducer'
    if (command.type === 'endTransaction') return this.#endTransaction(producer, command)
    if (producer.epoch !== command.epoch) return 'Fenced'
    if (command.type === 'abortTransaction') {
      if (producer.transaction === undefined) return 'Precondition'
      this.#fence(producer, true)
      return {}
    }
    if (command.type === 'commitInTransaction') {
      if (!producer.transaction?.groups.has(command.group)) return 'Precondition'
      if (command.offsets.some(({ stream, partition }) => !this.#partition(stream, partition))) return 'NotFound'
      producer.transaction.offsets.push(...command.offsets.map((each) => Object.values(each).join(' ')))
      return {}
    }
    const partitions = (command.partitions ?? []).map((pair) => this.#partition(...pair))
    if (partitions.includes(undefined)) return 'NotFound'
    const transaction = this.#open(producer)
    for (const partition of partitions) transaction.partitions.add(partition!)
    if (command.group !== undefined) transaction.groups.add(command.group)
    return {}
  }

  #open(producer: Producer): Transaction {
    const untilMs = this.#timeMs + producer.timeoutMs
    producer.isRaised = false
    producer.transaction ??= { untilMs, partitions: new Set(), groups: new Set(), offsets: [], messages: [] }
    return producer.transaction
  }

  #endTransaction(producer: Producer, command: Extract<ControlCommand, { type: 'endTransaction' }>): Expected {
    const { epoch, commit, raisesEpoch } = command
    const mayBeEmpty = raisesEpoch && !commit
    if (producer.isRaised && epoch === producer.epoch - 1) {
      if (producer.wasCommitted === undefined && !mayBeEmpty) return 'Fenced'
      if ((producer.wasCommitted ?? false) !== commit) return 'Precondition'
    } else {
      if (epoch !== producer.epoch) return 'Fenced'
      this.#end(producer, commit)
      if (!mayBeEmpty && (producer.isRaised || producer.wasCommitted !== commit)) return 'Precondition'
      if (!raisesEpoch) return {}
    }
    Object.assign(producer, { epoch: epoch + 1, previousEpoch: epoch, wasCommitted: commit, isRaised: true })
    return { producer: command.producer, epoch: epoch + 1 }
  }

  #init(command: Extract<ControlCommand, { type: 'initProducer' }>, newId: number): Expected {
    const { name, timeoutMs = 0, epoch } = command
    const [id, producer] = [...this.#producers].find(([, each]) => name !== undefined && each.name === name) ?? []
    if (id === undefined || producer === undefined) {
      if (this.#producers.has(newId)) return 'a new id'
      this.#producers.set(newId, { ...newProducer(name, false), timeoutMs })
      return { epoch: 0 }
    }
    const isRepeated = epoch !== undefined && epoch === producer.previousEpoch
    if (!isRepeated) {
      if (epoch !== undefined && epoch !== producer.epoch) return 'Fenced'
      this.#fence(producer)
      Object.assign(producer, { timeoutMs, previousEpoch: epoch })
    }
    return { producer: id, epoch: producer.epoch }
  }

  #streamCommand(command: Extract<ControlCommand, { stream: string }>): Expected {
    const stream = this.streams.get(command.stream)!
    if (command.type === 'configureStream') {
      if (command.formerConfig !== stream.config) return 'Conflict'
      if (!command.validateOnly) stream.config = command.config
    } else if (command.type === 'growStream') {
      if (command.partitions <= stream.partitions.length) return 'Conflict'
      if (command.validateOnly) return {}
      while (stream.partitions.length < command.partitions) stream.partitions.push({ first: 0, messages: [] })
    } else if (command.type === 'trimStream') {
      const partition = stream.partitions[command.partition]
      if (partition === undefined) return 'NotFound'
      const { offset = partition.messages.length } = command
      if (offset > partition.messages.length) return 'OffsetGone'
      partition.first = Math.max(partition.first, offset)
      return { first: partition.first }
    }
    return {}
  }

  #fence(producer: Producer, isRaised = false): void {
    producer.isRaised = isRaised
    this.#end(producer, false)
    Object.assign(producer, { epoch: producer.epoch + 1, previousEpoch: undefined, wasCommitted: undefined })
  }

  #end(producer: Producer, isCommitted: boolean): void {
    const { transaction } = producer
    if (transaction === undefined) return
    Object.assign(producer, { transaction: undefined, wasCommitted: isCommitted })
    for (const message of transaction.messages) message.state = isCommitted ? 'committed' : 'aborted'
    for (const { messages } of transaction.partitions) {
      messages.push({ index: 0, position: 0, key: undefined, offset: messages.length, state: 'marker' })
    }
    if (!isCommitted) return
    this.#committed.push(...transaction.messages.filter(({ isRouted }) => isRouted))
    for (const text of transaction.offsets) this.offsets.set(text.split(' ', 2).join(' '), text)
  }

  #partition(stream: string, number: number): Partition | undefined {
    return this.streams.get(stream)?.partitions[number]
  }
}

function newProducer(name: string | undefined, isUnknown: boolean): Producer {
  return { name, isUnknown, epoch: 0, timeoutMs: 0, written: new Map() }
}
