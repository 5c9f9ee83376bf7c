/** What random logs must reach, by the tables of the product, and what they have reached so far. */

import { Section } from '../../../node/machine/checkpoint/format/section.ts'
import { commandTypes } from '../../../node/machine/commands/table.ts'
import { Machine } from '../../../node/machine/index.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { detachedActions, Unsettled } from '../../../wire/model/detached.ts'
import { undecidedStreamIn } from '../../../wire/model/links/marker.ts'
import { patternPermissions, plainPermissions } from '../../../wire/model/permissions/types.ts'
import { queueSettings } from '../../../wire/model/queue-settings.ts'
import { QUOTAS, quotaNouns } from '../../../wire/model/quotas.ts'
import { groupsOf, roomIn } from '../model/groups.ts'
import { Model } from '../model/model.ts'
import { nextOf, nextThrottleEndMs } from '../model/round-robin.ts'
import type { ModelGroup, ModelMessage, ModelQueue, ModelSchedule, ModelStream } from '../model/state.ts'
import {
  BUCKET_COMMANDS,
  CONSUMER_PROTOCOL_COMMANDS,
  FLOW_COMMANDS,
  NO_SESSION,
  PRODUCER_COMMANDS,
} from '../model/state.ts'
import { isStore, lastsOf } from '../model/stream-keys.ts'
import type { Applied, SentFrame } from '../support/beside-model.ts'
import { attributesOf, type TestFrame } from '../support/frames.ts'
import { commandRows } from './commands.ts'
import { Chooser } from './draws.ts'
import { nodeRows } from './log.ts'
import { opening } from './opening.ts'
import { ALL_VERSIONS, type Restart } from './restarts.ts'
import { attributeValues } from './settings.ts'

const UNDECIDED_COPY = 'a copy lacks the decision for a linked stream'

const messageStates: Readonly<Record<string, (message: ModelMessage) => boolean>> = {
  'a suspect waits': ({ crashCount, state }) => crashCount === 2 && state.is === 'ready',
  'a suspect is in flight': ({ crashCount, state }) => crashCount === 2 && state.is === 'open',
  'a suspect failed': ({ crashCount, failures }) => crashCount === 2 && failures > 0,
  'a delivery is kept beyond the grace': ({ state }) =>
    state.is === 'open' && state.isKept && state.consumer.session.to === undefined && state.consumer.session.graceOver,
  'a claimed delivery is kept for a silent client': ({ state }) =>
    state.is === 'open' &&
    state.isKept &&
    state.delivery <= (state.consumer.claimedUpTo ?? 0) &&
    !state.consumer.session.to,
  'a message that was taken waits for a retry': ({ firstTakenMs, state }) => !!firstTakenMs && state.is === 'delayed',
  'a dead letter is detached': ({ isDead, state }) =>
    isDead && state.is === 'open' && state.consumer.session === NO_SESSION,
  'a job has progress': ({ state }) => state.is === 'open' && state.job?.progress !== undefined,
  'a job that holds a dedup id is in flight': ({ holds, state }) => holds !== undefined && state.is === 'open',
  'a debounced job can be replaced': ({ holds }) => holds?.isReplaceable === true,
  'a superseded job is in flight': ({ debounced, holds, state }) => !!debounced && !holds && state.is === 'open',
  'a superseded job waits for a retry': ({ debounced, holds, state }) =>
    !!debounced && !holds && state.is === 'delayed',
  'a message waits for its delayed exchange': ({ queue }) => queue.name.endsWith('meshmq.delayed'),
  'a message is delayed': ({ state }) => state.is === 'pending',
  'a message waits for a time of the wall clock': ({ state }) => state.is === 'scheduled',
  'a message failed too often': ({ deaths }) => deaths[0]?.reason === 'failed',
  'a message stayed for too long': ({ deaths }) => deaths[0]?.reason === 'expired',
  'a queue was too long': ({ deaths }) => deaths[0]?.reason === 'length',
  'a message was rejected': ({ deaths }) => deaths[0]?.reason === 'rejected',
  'a dead-letter record has an error': ({ deaths }) => deaths[0]?.error !== undefined,
  'a retry has the error of its last failure': ({ lastError }) => lastError !== undefined,
  'a transaction rejected a message with an error': ({ deaths }) => (deaths[0]?.error?.position ?? 0) % 2 ** 20 > 8192,
  'a dead letter counts toward a quota': ({ isDead, usage }) => isDead && usage !== undefined,
  "a customer's dead letter counts only toward diskBytes": ({ isDead, usage }) =>
    isDead && !!usage?.leavesQueued && usage.bytes > 0,
  "a dead letter counts only toward a customer's share": ({ usage }) => usage?.isReceived === true,
  'a key shares the turn of a customer': ({ key, usage }) => key !== undefined && usage?.customer !== undefined,
  'a dead letter was published again': ({ deaths }) => deaths[0]?.to !== undefined,
  'a dead letter was dead-lettered again': ({ deaths }) => deaths.length > 1,
}

const queueStates: Readonly<Record<string, (queue: ModelQueue, model: Model) => boolean>> = {
  'one consumer gets all messages': ({ active }) => active !== undefined,
  'a queue or a key has reached its rate': (queue, model) => nextThrottleEndMs(model, queue) !== undefined,
  'messages wait for others with their key': (queue, model) =>
    nextOf(model, queue) === undefined && model.waitingIn(queue, 'ready').some(({ key }) => key),
  'a take has several messages of a key': (queue, model) => {
    const keys = model.openOfSession(NO_SESSION).filter((each) => each.queue === queue && each.key && !each.isDead)
    const names = keys.map(({ key, state }) => `${state.consumer.id} ${key}`)
    return model.settingOf(queue, 'perKey') === undefined && new Set(names).size < names.length
  },
  'a take was repeated': (_, { repeats }) => repeats.size > 0,
  'the settings of a protocol count toward their shared limit': ({ settings }) =>
    Buffer.byteLength(JSON.stringify(settings.protocol?.values ?? {})) > 1000,
  'a user redrives its own dead letters': (queue, model) =>
    model.redrives.some((each) => each.queue === queue && each.user !== undefined),
  ...Object.fromEntries(
    ['completed', 'failed', 'rejected'].map((state) => [
      `a queue has the value of a job that has ${state}`,
      ({ results = [] }: ModelQueue) => results.some((each) => each.state === state && typeof each.value === 'object'),
    ]),
  ),
  'a result has no value': ({ results = [] }) => results.some(({ value }) => typeof value === 'string'),
  'a move has taken unread messages': (queue, model) =>
    model.redrives.some((each) => each.queue === queue && each.movesUnread && each.moved > 0),
  'a group knows that unread messages do not match': ({ group }) => (group?.unmatched ?? 0) > 0,
  'a redrive is running': (queue, model) =>
    model.redrives.some((each) => each.queue === queue && each.moved > 0 && !each.isDone),
}

const scheduleStates: Readonly<Record<string, (schedule: ModelSchedule) => boolean>> = {
  'a schedule has published': ({ runs, skipped }) => runs > skipped,
  'a schedule has skipped a run': ({ skipped }) => skipped > 0,
  'a schedule has run late': ({ lastDueMs, lastRunMs }) => lastRunMs > lastDueMs,
  'a schedule is paused': ({ isPaused }) => isPaused,
  'a schedule has lost its owner': ({ formerOwner }) => formerOwner !== '',
  'a run on request waits': ({ requested }) => requested > 0,
}

const streamStates: Readonly<Record<string, (stream: ModelStream, model: Model) => boolean>> = {
  'a declaration has lowered an exceeded retention': ({ partitions }) => partitions[0]!.grace !== undefined,
  ...Object.fromEntries(
    ['ageMs', 'bytes', 'count'].map((limit) => [
      `a stream has removed messages by ${limit} alone`,
      ({ retention, partitions }: ModelStream) =>
        Object.keys(retention).join() === limit && partitions.some(({ first }) => first > 0),
    ]),
  ),
  'a stream keeps a message beyond its age': ({ partitions }) => partitions.some((each) => each.first < each.firstMax),
  'several partitions have messages': ({ partitions }) =>
    partitions.filter((each) => each.messages.length > 0).length > 1,
  'a message for a stream is delayed': ({ delayed }) => delayed.some(({ clock }) => clock === 'timeMs'),
  'a message for a stream waits for the wall clock': ({ delayed }) => delayed.some(({ clock }) => clock === 'clockMs'),
  'a delayed message got its offset after a later one': ({ partitions }) =>
    partitions.some(({ messages }) => messages.some(({ index }, i) => index < (messages[i - 1]?.index ?? 0))),
  'retention has removed sealed messages': ({ partitions }) =>
    partitions.some(({ first, sealed }) => first > 0 && sealed > 0),
  'an exchange is bound to a stream': ({ name }, { bindings }) => bindings.some(({ to }) => to === `#${name}`),
  'a stream has as many keys as it may': (stream) => stream.maxKeys > 0 && lastsOf(stream).size >= stream.maxKeys,
  'a stream with keys is sealed': ({ maxKeys, partitions }) => maxKeys > 0 && partitions[0]!.sealed > 0,
  'a key of a store was deleted': ({ partitions }) =>
    partitions[0]!.messages.some((each) => each.isTombstone && each.index > 0),
  'a value of a store has expired': ({ partitions }) => partitions[0]!.messages.some(({ index }) => index === 0),
  'a message for a store is delayed': (stream) => isStore(stream) && stream.delayed.length > 0,
  'a stream counts for a user': ({ creator }) => creator !== '',
  'a dedup id counts for a stream': (stream, { published }) => published.some((each) => each.stream === stream),
}

const groupStates: Readonly<Record<string, (group: ModelGroup, model: Model) => boolean>> = {
  'a group has passed messages that were gone': ({ missed }) => missed > 0,
  'a group has taken messages of several partitions': ({ offsets, revision }) =>
    revision === 0 && offsets.filter((offset) => offset > 0).length > 1,
  'a group is full': (group, model) => roomIn(model, group) === 0,
  'a group waits for a feed': ({ waitsForFeed }) => waitsForFeed === true,
  'a group has a message of a feed': ({ queue }, { messages, fedGroups, index }) =>
    fedGroups.has(queue.id) && messages.some((each) => each.queue === queue && each.index === index),
  'a receive waits for a feed': ({ queue, waitsForFeed }, { consumers }) =>
    waitsForFeed === true && consumers.some((each) => each.queue === queue && each.waitUntilMs !== undefined),
  'a group has a detached delivery': ({ queue }, model) =>
    model.openOfSession(NO_SESSION).some((each) => each.queue === queue),
  'a group has dead-lettered a message': ({ queue }) => queue.deadLettered > 0,
}

/** The kinds of frames that must have stored a message in a stream. */
const STREAM_SOURCES = [
  'a topic',
  'an exchange',
  'the default exchange',
  'an append',
  'a transaction',
  'a schedule',
  'a full queue',
]

const EFFECTS = [
  ...['attached', 'attachRefused Precondition', 'attachRefused SessionLost', 'bootRefused', 'staleFrame', 'gap'],
  ...['closed', 'moved', 'nodeLost', 'socketClosed'].map((reason) => `detached ${reason}`),
  ...[
    'confirm',
    'late',
    'deliver',
    'received',
    'settled',
    'suspended',
    'removed',
    'cancelled',
    'audited',
    'deadLettered',
    'userChanged',
    'streamChanged',
    'seal',
    'backfillDue',
    'resultStored',
    'jobReported',
    'consumerGroupChanged',
  ],
  ...['UnknownMember', 'MemberFenced', 'StaleGeneration', 'Rebalancing', 'InconsistentProtocol'].map(
    (code) => `outcome ${code}`,
  ),
  ...['Conflict', 'DiskFull', 'Forbidden', 'HeadersNeeded', 'LeaseLost', 'NotFound', 'OffsetGone'].map(
    (code) => `outcome ${code}`,
  ),
  ...['Precondition', 'Protocol', 'QueueFull', 'Unroutable', 'Validation'].map((code) => `outcome ${code}`),
]

const sectionNames = new Map<number, string>(Object.entries(Section).map(([name, section]) => [section, name]))

export class Coverage {
  /** Descriptions of the cases that no log has reached yet. */
  readonly missing = new Set([
    ...acceptedRows(),
    ...ALL_VERSIONS.flatMap((from) => ALL_VERSIONS.filter((to) => to >= from).map((to) => versionsText(from, to))),
    // Only machine version 5 writes `compactedPartitions`. The tests of the migration restore that section.
    ...pairsOf([...sectionNames.keys()].filter((section) => section !== Section.compactedPartitions)),
    ...Object.keys(messageStates),
    ...Object.keys(queueStates),
    ...Object.keys(scheduleStates),
    ...Object.keys(streamStates),
    ...Object.keys(groupStates),
    ...texts('a stream got a message with', STREAM_SOURCES),
    // The model knows neither Redis nor Kafka's producers. quotas/random.test.ts reaches their quotas.
    ...texts(
      'a rejection by the quota for',
      QUOTAS.filter((quota) => !/^(redis|producers|transaction)/.test(quota)).map((quota) => quotaNouns[quota]),
    ),
    ...texts('a rejection by the quota for', ['connections per identity', 'private queues per identity']),
    ...countsOf({ count: 1, full: 1, orphaned: 1, partition: 1, offset: 1, position: 1 }),
    UNDECIDED_COPY,
    ...texts('a receipt with the problem', Object.values(Unsettled)),
    ...EFFECTS.map((effect) => `effect ${effect}`),
    // No message of these logs fails as often as that.
    ...Object.keys(new Machine().totals).flatMap((name) => (name === 'failedOften' ? [] : [`total ${name}`])),
  ])

  seeState(model: Model): void {
    for (const [state, holds] of Object.entries(messageStates)) {
      if (this.missing.has(state) && model.messages.some(holds)) this.missing.delete(state)
    }
    for (const [state, holds] of Object.entries(scheduleStates))
      if (model.schedules.some(holds)) this.missing.delete(state)
    for (const [state, holds] of Object.entries(streamStates)) {
      if (this.missing.has(state) && model.streams.some((stream) => holds(stream, model))) this.missing.delete(state)
    }
    for (const [state, holds] of Object.entries(groupStates)) {
      if (this.missing.has(state) && groupsOf(model).some((group) => holds(group, model))) this.missing.delete(state)
    }
    for (const [state, holds] of Object.entries(queueStates)) {
      if (this.missing.has(state) && model.queues.some((queue) => holds(queue, model))) this.missing.delete(state)
    }
  }

  seeLog({ frames, versions, effects, machine }: Applied): void {
    for (const [i, version] of versions.entries()) this.missing.delete(versionsText(versions[i - 1] ?? 0, version))
    for (const sent of frames) {
      if (sent.isAccepted && sent.version === MACHINE_VERSION) this.#see(rowsOf(sent.frame))
      this.#see(
        texts(
          'a stream got a message with',
          sent.streamed.flatMap((i) => sourcesOf(sent, i)),
        ),
      )
    }
    for (const effect of effects.flat()) {
      const { code, reason, message }: { code?: string; reason?: string; message?: string } =
        effect.type === 'outcome' ? effect.outcome : { code: undefined!, ...effect }
      this.#see([`effect ${effect.type}`, `effect ${effect.type} ${code ?? reason}`])
      if (effect.type === 'outcome') this.#see(countsOf(effect.outcome.result))
      if (effect.type === 'outcome') this.missing.delete(`a receipt with the problem ${effect.outcome.result?.[0]}`)
      if (undecidedStreamIn(message ?? '') !== undefined) this.missing.delete(UNDECIDED_COPY)
      if (code === 'LimitExceeded')
        this.missing.delete(`a rejection by the quota for ${message?.split(';')[0]?.split(' for ')[1]}`)
    }
    this.#see(Object.entries(machine.totals).flatMap(([name, total]) => (total > 0 ? [`total ${name}`] : [])))
  }

  seeCheckpoint({ sections }: Restart): void {
    this.#see(pairsOf([...sections]))
  }

  get lacksSectionPairs(): boolean {
    return [...this.missing].some((text) => text.startsWith('a checkpoint with'))
  }

  /** How many pairs of sections the checkpoint would add if it had the section `further` too. */
  gainWith({ sections }: { readonly sections: Iterable<number> }, further: Section): number {
    return [...sections].filter((section) => this.missing.has(pairText(section, further))).length
  }

  #see(texts: readonly string[]): void {
    for (const text of texts) this.missing.delete(text)
  }
}

/** The counts of a result that are above 0. */
function countsOf(result: Readonly<Record<string, unknown>> = {}): string[] {
  return texts(
    'a result with',
    Object.keys(result).filter((name) => result[name] !== 0),
  )
}

export function versionsText(from: number, to: number): string {
  return from === to ? `entries of version ${to}` : `an upgrade from version ${from} to ${to}`
}

function pairsOf(sections: readonly number[]): string[] {
  return sections.flatMap((section, i) => sections.slice(0, i).map((other) => pairText(section, other)))
}

function pairText(a: number, b: number): string {
  return `a checkpoint with ${sectionNames.get(Math.min(a, b))} and ${sectionNames.get(Math.max(a, b))}`
}

/**
 * What the newest version must have accepted: each command with each field, and each setting, right, attribute and
 * outcome.
 */
function acceptedRows(): string[] {
  const model = new Model()
  for (const frame of opening(model)) model.apply(frame)
  const draw = { random: new Chooser(1), model, session: model.sessions[0]! }
  const changeable = Object.entries(queueSettings).flatMap(([name, { isFixed }]) => (isFixed ? [] : [name]))
  return [
    ...commandTypes
      .filter(
        (type) =>
          ![...PRODUCER_COMMANDS, ...CONSUMER_PROTOCOL_COMMANDS, ...BUCKET_COMMANDS, ...FLOW_COMMANDS].some(
            (each) => each === type,
          ),
      )
      .map((type) => `command ${type} type`),
    ...Object.entries(commandRows).flatMap(([type, row]) =>
      texts(`command ${type}`, ['type', ...Object.keys(row(draw))]),
    ),
    ...Object.entries(nodeRows).flatMap(([type, row]) =>
      texts(`command ${type}`, ['type', ...Object.keys(row(model, draw.random)!)]),
    ),
    ...texts('configureQueue of', Object.keys(queueSettings)),
    ...texts(
      'overrideSettings of',
      changeable.filter((name) => name !== 'protocol'),
    ),
    ...texts('removal of', changeable),
    ...texts('right', Object.keys({ ...patternPermissions, ...plainPermissions })),
    ...texts('attribute', Object.keys(attributeValues)),
    ...texts('settle outcome', Object.values(SettleOutcome)),
    ...texts('action', [...detachedActions, 'as a tuple']),
    'transaction',
  ]
}

/** How message `i` of the frame came into a stream. */
function sourcesOf({ frame, isAccepted }: SentFrame, i: number): string[] {
  if (frame.kind !== 'publish') return ['a schedule']
  const isExchange = frame.topics[i]!.startsWith('*')
  return [
    isExchange ? 'an exchange' : attributesOf(frame, i).stream === undefined ? 'a topic' : 'an append',
    ...(frame.topics[i]!.startsWith('*\0') ? ['the default exchange'] : []),
    ...(frame.acks === undefined ? [] : ['a transaction']),
    // Only a full queue rejects a message that is stored elsewhere.
    ...(frame.topics.length === 1 && !isAccepted ? ['a full queue'] : []),
  ]
}

/** The rows that a frame has drawn. */
export function rowsOf(frame: TestFrame): string[] {
  if (frame.kind === 'settle')
    return texts(
      'settle outcome',
      frame.items.flatMap(({ count, outcome }) => (count > 0 ? [outcome] : [])),
    )
  if (frame.kind === 'publish' || frame.kind === 'refused') {
    const attributes = frame.topics.flatMap((_, i) => Object.keys(attributesOf(frame, i)))
    return [...texts('attribute', attributes), ...('acks' in frame && frame.acks?.length ? ['transaction'] : [])]
  }
  if (frame.kind === 'fire' || frame.kind === 'feed') return []
  const { command } = frame
  const settings = Object.entries(('settings' in command && command.settings) || {})
  return [
    ...texts(`command ${command.type}`, Object.keys(command)),
    ...settings.map(([name, value]) => `${value === null ? 'removal' : command.type} of ${name}`),
    ...('settlements' in command ? command.settlements : []).map(
      (each) => `action ${'action' in each ? each.action : 'as a tuple'}`,
    ),
    ...texts('right', Object.keys(('rights' in command && command.rights) || {})),
  ]
}

function texts(kind: string, names: readonly (string | number)[]): string[] {
  return names.map((name) => `${kind} ${name}`)
}
