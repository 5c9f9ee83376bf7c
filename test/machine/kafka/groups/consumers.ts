/**
 * Simulated consumers of both Kafka group protocols in the group `g`. They follow their protocol, but their commands
 * may be repeated much later, and their responses may be lost.
 */
import type { Machine } from '../../../../node/machine/index.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import type { ConsumerProtocolCommand } from '../../../../wire/model/consumer-group.ts'
import { ASSIGNORS, type PartitionId, splitPartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import { classicSubscription, type TopicPartitions } from '../../../support/kafka-metadata.ts'
import { type Chooser, withoutUndefined } from '../../random/draws.ts'
import { joining, REBALANCE_MS, SESSION_MS } from '../../support/consumer-group-scene.ts'

export type Heartbeat = Extract<ConsumerProtocolCommand, { readonly type: 'reconcileGroupMember' }>

export function subscribing(...topics: string[]): NonNullable<Heartbeat['subscription']> {
  return { topics, regex: '', matches: [] }
}

export function heartbeatOf(member: string, epoch: number, fields: Partial<Heartbeat> = {}): Heartbeat {
  return withoutUndefined({
    ...{ type: 'reconcileGroupMember', group: 'g', member, epoch, client: 'c', host: 'h' },
    ...{ sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS, subscription: subscribing('s'), ...fields },
  })
}

interface Consumer {
  readonly member: string
  readonly instance: string | undefined
  readonly kind: 'consumer' | 'eager' | 'cooperative'
  topics: string[]
  epoch: number
  mustSync: boolean
  assigned: PartitionId[]
  consuming: PartitionId[]
}

export interface Step {
  readonly command: ControlCommand
  onOutcome(code: string | undefined): void
}

export class Consumers {
  readonly all: Consumer[]
  readonly #random: Chooser
  readonly #machine: () => Machine
  readonly #streams: readonly string[]
  readonly #sent: ControlCommand[] = []
  #started = 0

  constructor(random: Chooser, machine: () => Machine, streams: readonly string[]) {
    this.#random = random
    this.#machine = machine
    this.#streams = streams
    this.all = Array.from({ length: random.oneOf(2, 3, 4) }, (_, place) => this.#start(place))
  }

  get group() {
    return this.#machine().consumerGroups.get('g')
  }

  draw(): Step {
    const random = this.#random
    // A consumer that has missed a timeout has also stopped, as the protocols assume.
    for (const each of this.all) if (!this.group?.members.has(each.member)) reset(each)
    const delayed = random.maybe(0.2, ...this.#sent.slice(-30))
    if (delayed !== undefined) return { command: delayed, onOutcome() {} }
    const place = random.below(this.all.length)
    const consumer = this.all[place]!
    if (random.chance(0.08)) consumer.topics = this.#topics()
    const step = random.chance(0.08) ? this.#leave(place) : this.next(consumer, random.chance(0.5))
    // A repeated JoinGroup replaces the member's metadata. The classic protocol cannot detect that in any broker.
    if (consumer.kind !== 'cooperative') this.#sent.push(step.command)
    return random.chance(0.1) ? { ...step, onOutcome() {} } : step
  }

  /** The consumer's next request. With `isPrompt`, it first gives up the partitions that it must revoke. */
  next(consumer: Consumer, isPrompt = true): Step {
    const { member, instance, epoch, kind, topics } = consumer
    if (isPrompt) consumer.consuming = consumer.assigned
    if (kind !== 'consumer') return consumer.mustSync ? this.#sync(consumer) : this.#join(consumer)
    const command = heartbeatOf(member, epoch, {
      instance,
      subscription:
        topics.length === 2 ? { topics: [], regex: topics.join('|'), matches: topics } : subscribing(...topics),
      hasRevoked: consumer.consuming.every((id) => consumer.assigned.includes(id)),
      ...(epoch === 0 && { assignor: this.#random.maybe(0.5, ...ASSIGNORS), rack: this.#random.maybe(0.5, 'r') }),
    })
    return { command, onOutcome: (code) => (code === undefined ? this.#adopt(consumer) : reset(consumer)) }
  }

  #join(consumer: Consumer): Step {
    const { member, instance, topics, kind } = consumer
    // The simulated leader assigns nothing, so a classic group takes all partitions away.
    if (kind === 'eager' || this.group?.assignment === undefined) reset(consumer)
    const metadata = classicSubscription(topics, this.#named(consumer.consuming)).toString('base64')
    const isNew = !this.group?.members.has(member)
    const onOutcome = (code: string | undefined) => {
      consumer.mustSync = code === undefined
      consumer.epoch = this.group?.members.get(member)?.membership?.epoch ?? 0
    }
    const protocols = [{ name: 'range', metadata }]
    return { command: withoutUndefined(joining(member, { instance, isNew, protocols })), onOutcome }
  }

  #sync(consumer: Consumer): Step {
    consumer.mustSync = false
    const generation = this.group?.assignment === undefined ? (this.group?.generation ?? 0) : consumer.epoch
    return {
      command: { type: 'syncConsumerGroup', group: 'g', member: consumer.member, generation, assignments: [] },
      onOutcome: (code) => code === undefined && this.#adopt(consumer),
    }
  }

  #leave(place: number): Step {
    const { member, epoch, kind } = this.all[place]!
    if (this.#random.chance(0.7)) this.all[place] = this.#start(place)
    reset(this.all[place]!)
    const command: ControlCommand =
      kind === 'consumer'
        ? { type: 'releaseGroupMember', group: 'g', member, epoch, isTemporary: this.#random.chance(0.7) }
        : { type: 'leaveConsumerGroup', group: 'g', member }
    return { command, onOutcome() {} }
  }

  #adopt(consumer: Consumer): void {
    const membership = this.group?.members.get(consumer.member)?.membership
    consumer.epoch = membership?.epoch ?? 0
    consumer.assigned = [...(membership?.assigned.keys() ?? [])]
    consumer.consuming = [...new Set([...consumer.consuming, ...consumer.assigned])]
  }

  #named(ids: readonly PartitionId[]): TopicPartitions {
    return this.#machine()
      .streams.allMetadata()
      .map(({ name, id }) => {
        return [
          name,
          ids.map(splitPartitionId).flatMap(({ streamId, partition }) => (streamId === id ? partition : [])),
        ]
      })
  }

  #start(place: number): Consumer {
    const kind = this.#random.pick(['consumer', 'consumer', 'consumer', 'eager', 'cooperative'] as const)
    const identity = { member: `c${this.#started++}`, instance: place === 1 ? 'static' : undefined }
    return { ...identity, kind, topics: this.#topics(), epoch: 0, mustSync: false, assigned: [], consuming: [] }
  }

  #topics(): string[] {
    return this.#streams.filter(() => this.#random.chance(0.8))
  }
}

function reset(consumer: Consumer): void {
  Object.assign(consumer, { epoch: 0, mustSync: false, assigned: [], consuming: [] })
}
