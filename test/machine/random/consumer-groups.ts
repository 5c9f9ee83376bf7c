/** Consumer groups in random logs. Most commands come from a member whose turn it is, and some from former ones. */
import type { KafkaGroupCommand, MemberProtocol } from '../../../wire/model/consumer-group.ts'
import type { Model } from '../model/model.ts'
import type { ModelMember } from '../model/state.ts'
import type { TestFrame } from '../support/frames.ts'
import { type Chooser, type Draw, type Rows, withoutUndefined } from './draws.ts'
import { streamOf } from './streams.ts'

/** Some are names of queues too, and the users of the logs may use only some. */
const GROUPS = ['a', 'a', 'b.g', 'b.g', 'g', 'no good']
const INSTANCES = ['i', 'j']
const BYTES = ['', 'AAEC', 'AAEC', 'AAEC', '/w==']

/** Mostly a member that has this status, with the generation of its group. */
function someMember({ random, model }: Draw, ...statuses: ModelMember['status'][]) {
  const known = random.maybe(0.9, ...model.consumerGroups)
  const fitting = known?.members.filter(({ status }) => statuses.includes(status)) ?? []
  const found = random.maybe(0.85, ...fitting) ?? random.maybe(0.8, ...(known?.members ?? []))
  const identity = {
    group: known?.name ?? random.pick(GROUPS),
    member: random.maybe(0.08, '', 'former') ?? found?.id ?? '',
    instance: random.chance(0.06) ? random.maybe(0.7, ...INSTANCES) : found?.instance,
  }
  const generation =
    found === undefined && random.chance(0.8) ? -1 : (known?.generation ?? 0) - Number(random.chance(0.08))
  return { known, found, identity, generation }
}

function drawProtocols(random: Chooser): MemberProtocol[] {
  const names = random.maybe(0.1, [], ['other']) ?? random.oneOf(['range'], ['range', 'sticky'], ['sticky', 'range'])
  return names.map((name) => ({ name, metadata: random.maybe(0.01, '!') ?? random.pick(BYTES) }))
}

function drawPartitions(draw: Draw) {
  return Array.from({ length: draw.random.oneOf(0, 1, 1, 1, 2, 3) }, () => {
    return { stream: streamOf(draw), partition: draw.random.maybe(0.25, 1, 1, 2, -1) ?? 0 }
  })
}

export const consumerGroupRows: Rows<KafkaGroupCommand> = {
  joinConsumerGroup: (draw) => {
    const { random, model } = draw
    const { known, found, identity } = someMember(draw, 'pending', 'idle')
    const isNew = random.chance(found === undefined ? 0.9 : known?.state === 'joining' ? 0.1 : 0.4)
    const instance = isNew ? random.maybe(0.4, ...INSTANCES) : identity.instance
    return {
      group: identity.group,
      member: isNew && random.chance(0.97) ? `m${model.generatedId()}` : identity.member,
      instance,
      isNew: isNew || random.maybe(0.3, false),
      isPending: random.maybe(isNew && instance === undefined ? 0.4 : 0.02, true, true, false),
      client: random.oneOf('', 'c'),
      host: random.oneOf('h', 'ü'),
      sessionTimeoutMs: random.maybe(0.02, 0) ?? random.oneOf(150, 900, 5000, 5000),
      rebalanceTimeoutMs: random.oneOf(40, 300, 3000),
      protocolType: random.maybe(0.05, '', 'connect') ?? 'consumer',
      protocols: (isNew ? undefined : random.maybe(0.6, found?.protocols)) ?? drawProtocols(random),
    }
  },
  syncConsumerGroup: (draw) => {
    const { random } = draw
    const { known, identity, generation } = someMember(draw, 'unsynced')
    const ids = [...(known?.members ?? []).map(({ id }) => id), 'former'].filter(() => random.chance(0.8))
    return {
      ...identity,
      generation,
      protocolType: random.maybe(0.03, 'connect') ?? random.maybe(0.5, known?.protocolType),
      protocol: random.maybe(0.03, 'sticky') ?? random.maybe(0.5, known?.protocol),
      assignments: ids.map((member) => ({ member, assignment: random.pick(BYTES) })),
    }
  },
  leaveConsumerGroup: (draw) => someMember(draw).identity,
  commitOffsets: (draw) => {
    const { random } = draw
    const { identity, generation } = someMember(draw, 'idle')
    const offsets = drawPartitions(draw).map((each) => {
      return { ...each, offset: random.oneOf(-1, 0, 3, 2 ** 40), metadata: random.oneOf('', '', '№') }
    })
    return { ...identity, generation, offsets, retentionMs: random.maybe(0.3, 50, 700) }
  },
  deleteOffsets: (draw) => {
    const { known, identity } = someMember(draw)
    const generation = (known?.generation ?? 0) - Number(draw.random.chance(0.2))
    return { group: identity.group, generation, partitions: drawPartitions(draw) }
  },
  deleteConsumerGroup: (draw) => ({ group: someMember(draw).identity.group }),
}

export function drawHeard(model: Model, random: Chooser): number[] {
  const numbers = model.consumerGroups.flatMap(({ members }) => members.map(({ number }) => number))
  return [...numbers, 5].filter(() => random.chance(0.7))
}

/** The newest session forms groups, so that the few commands of a log find them in every phase. */
export function* firstConsumerGroups(model: Model, random: Chooser): Iterable<TestFrame> {
  const session = model.sessions.at(-1)!
  const { commitOffsets, joinConsumerGroup, syncConsumerGroup } = consumerGroupRows
  for (let left = random.oneOf(4, 10, 25); left > 0; left--) {
    const states = model.consumerGroups.map(({ state }) => state)
    const rows = { commitOffsets, joinConsumerGroup, syncConsumerGroup }
    const type = random.rowOf(rows, { joinConsumerGroup: 2, syncConsumerGroup: states.includes('syncing') ? 5 : 0.3 })
    const command = withoutUndefined<KafkaGroupCommand>({ type, ...rows[type]({ random, model, session }) })
    const sequence = session.lastSequence + 1
    yield { kind: 'control', session: session.id, epoch: session.to!.epoch, seen: 0, sequence, command }
  }
}
