/**
 * What each command of a client asks to store and to delete, stated apart from the state machine. Anything else that
 * disappears is a loss. If a command or a Redis operation has no row here, this file does not compile.
 */

import { messagePosition } from '../../../node/machine/entry/entry.ts'
import type { Effect } from '../../../node/machine/index.ts'
import { keyOf, nameOfKey } from '../../../node/redis-keyspace/base/names.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { DedupMode } from '../../../wire/message/attributes.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { Operation, OperationType, RawCommand, RedisTransaction } from '../../../wire/redis/operations.ts'
import type { PipelineResult, Results } from '../../../wire/redis/results.ts'
import { countOf, pipelineResultOf } from '../redis/client.ts'
import { attributesOf, type TestFrame } from '../support/frames.ts'
import { type Contents, idsOf } from './contents.ts'

/** A frame, with the transactions of its pipeline. */
export type Frame = TestFrame & { readonly transactions?: readonly RedisTransaction[] }

/** The mark of a stream that Redis has created, or of a queue that it has used. */
export const REDIS_KEY = 'redis key'

export type Claim =
  /** The queue has these messages now. */
  | { readonly is: 'queued'; readonly name: string; readonly ids: readonly string[] }
  /** A partition has this many more messages. With `producer`, they are in that producer's open transaction. */
  | {
      readonly is: 'appended'
      readonly name: string
      readonly partition: number
      readonly count: number
      readonly producer?: number | undefined
    }
  | { readonly is: 'committed'; readonly producer: number }
  | { readonly is: 'set'; readonly key: string }
  /** The queue or stream may lose this many messages. With `ifUsedBy`, that protocol must have used it. */
  | { readonly is: 'removed'; readonly name: string; readonly most: number; readonly ifUsedBy?: string | undefined }
  /** It may be deleted with all its messages. */
  | { readonly is: 'deleted'; readonly name: string; readonly ifUsedBy?: string | undefined }
  /** It may be replaced by a Redis key in memory that has all its messages. */
  | { readonly is: 'converted'; readonly name: string }
  | { readonly is: 'unset'; readonly covers: (key: string) => boolean }
  | { readonly is: 'settled'; readonly consumer: number }
  /** A debounced job replaces an earlier one. */
  | { readonly is: 'debounced' }
  | { readonly is: 'used'; readonly name: string; readonly by: string }

const ALL = Number.POSITIVE_INFINITY
/** These protocols spare what they have not used. */
const SPARING: readonly string[] = [Protocol.amqp, Protocol.kafka, Protocol.sqs]

type CommandType = ControlCommand['type']
type Row<Type extends CommandType = CommandType> = (
  command: ControlCommand & { type: Type },
  protocol: string,
) => Claim[]
type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text

/** Gives all these names the same row. */
function rows<Names extends string, R>(names: Names, row: R): Record<Words<Names>, R> {
  return Object.fromEntries(names.split(' ').map((name) => [name, row])) as Record<Words<Names>, R>
}

const nothing = (): Claim[] => []
const ifUsedBy = (protocol: string) => (SPARING.includes(protocol) ? protocol : undefined)
const nameIn = (command: ControlCommand) =>
  ('stream' in command ? command.stream : 'queue' in command ? command.queue : '') ?? ''

/** A declaration also counts for the protocol whose defaults or arguments it has, as those of an import do. */
const uses: Row = (command, protocol) => {
  const text = JSON.stringify(command)
  const named: string[] = Object.values(Protocol).filter((each) => text.includes(`"${each}"`))
  if ('config' in command && command.config) named.push(Protocol.kafka)
  if (named.includes(Protocol.redis)) named.push(REDIS_KEY)
  return [protocol, ...named].map((by) => ({ is: 'used', name: nameIn(command), by }))
}
const deletes: Row = (command, protocol) => [{ is: 'deleted', name: nameIn(command), ifUsedBy: ifUsedBy(protocol) }]
const empties: Row = (command, protocol) => [
  { is: 'removed', name: nameIn(command), most: ALL, ifUsedBy: ifUsedBy(protocol) },
]

export const commandRows: { readonly [Type in CommandType]: Row<Type> } = {
  ...rows('declareQueue configureQueue consume receive take bindExchange', uses),
  ...rows('declareStream configureStream addStreamReader', uses),
  ...rows('deleteQueue deleteStream', deletes),
  ...rows('purgeQueue trimStream', empties),
  removeMessages: ({ queue, messages, deadLetters }) => [
    { is: 'removed', name: queue, most: deadLetters?.max ?? messages.length },
  ],
  settleDetached: ({ queue, settlements }) => [{ is: 'removed', name: queue, most: settlements.length }],
  endTransaction: ({ producer, commit }) => (commit ? [{ is: 'committed', producer }] : []),
  // Some of these change the settings that delete, which `Contents` has. None deletes a message itself.
  ...rows('overrideSettings setPolicy removePolicy countQueue pauseQueue resumeQueue bind unbind', nothing),
  ...rows('redrive move endRedrive promoteMessages redriveMessages resumeFlow', nothing),
  ...rows('setSchedule removeSchedule pauseSchedule resumeSchedule runSchedule', nothing),
  ...rows('setRetention growStream bindStream unbindStream removeStreamReader declareGroup seekGroup', nothing),
  ...rows('declareExchange configureExchange deleteExchange unbindExchange', nothing),
  ...rows('cancel limitChannel reportPositions listen unlisten closeSession', nothing),
  ...rows('addVirtualHost removeVirtualHost setUser removeUser setLimit protect unprotect', nothing),
  ...rows('recordBackup setBucket acceptObjectLoss setResidentPrefixes', nothing),
  ...rows('initProducer addToTransaction commitInTransaction abortTransaction', nothing),
  ...rows('joinConsumerGroup syncConsumerGroup leaveConsumerGroup deleteConsumerGroup', nothing),
  ...rows('commitOffsets deleteOffsets reconcileGroupMember releaseGroupMember', nothing),
}

/** `ids` are those of the messages that the operation brings. */
type OperationRow<Type extends OperationType = OperationType> = (
  operation: Operation<Type>,
  result: Results[Type],
  ids: string[],
) => Claim[]

const usedAsList = (name: string): Claim => ({ is: 'used', name, by: REDIS_KEY })
const usedAsStream = (name: string): Claim => ({ is: 'used', name, by: Protocol.redis })
const deleted = (name: string): Claim[] => [
  { is: 'deleted', name, ifUsedBy: REDIS_KEY },
  { is: 'unset', covers: (key) => key === name },
]
const trims: OperationRow<'trim' | 'erase'> = ({ name }, { count }) => [
  { is: 'removed', name, most: count, ifUsedBy: Protocol.redis },
]

export const operationRows: { readonly [Type in OperationType]: OperationRow<Type> } = {
  put: ({ name }) => [{ is: 'set', key: name }],
  delete: ({ name }) => deleted(name),
  expire: ({ name, ttlMs }) => (ttlMs === 0 ? deleted(name) : []),
  push: ({ name }, _, ids) => [{ is: 'queued', name, ids }, usedAsList(name)],
  pop: ({ to, max }, { name, logRanges }) => {
    if (name === undefined) return []
    if (to !== undefined) return [name, to.name].map(usedAsList)
    return [{ is: 'removed', name, most: Math.min(max, logRanges.flatMap(idsOf).length) }, usedAsList(name)]
  },
  remove: ({ name }, { count }) => [{ is: 'removed', name, most: count }],
  append: ({ name, count }) => [{ is: 'appended', name, partition: 0, count }, usedAsStream(name)],
  createGroup: ({ name }) => [usedAsStream(name)],
  ...rows('trim erase', trims),
  ...rows('describe peek range inspect moveGroup deleteGroup addConsumer deleteConsumer', nothing),
  ...rows('take retake acknowledge listPending claim claimIdle', nothing),
}

/** A command on keys in memory removes no queue or stream. Only a script or a flush removes keys that it does not name. */
function claimsOfRaw({ args, database }: RawCommand, reply: unknown): Claim[] {
  const [name, key] = [args[0]!.toUpperCase(), args[1]]
  const isStored =
    name === 'XADD'
      ? typeof reply === 'string' || reply instanceof Uint8Array
      : /^[LR]PUSHX?$/.test(name) && Number(reply) > 0
  if (isStored) return [{ is: 'set', key: nameOfKey(key!, database) }]
  if (/^(FLUSH.*|EVAL|EVALSHA)$/.test(name)) return [{ is: 'unset', covers: () => true }]
  return [{ is: 'unset', covers: (each) => args.includes(keyOf(each, database)?.toString('latin1') ?? each) }]
}

export interface Entry {
  readonly index: number
  readonly frames: readonly Frame[]
  readonly effects: readonly Effect[]
}

/** Returns the claims of the entry's frames that took effect, each with the name of its command. */
export function* claimsOf(
  { index, frames, effects }: Entry,
  before: Contents,
  after: Contents,
): Iterable<[string, Claim[]]> {
  const hasDuplicates = after.totals.duplicates > before.totals.duplicates
  for (const [number, frame] of frames.entries()) {
    if (frame.kind === 'settle') yield ['settle', frame.items.map(({ consumer }) => ({ is: 'settled', consumer }))]
    if (frame.kind !== 'control' && frame.kind !== 'publish') continue
    const { session, sequence } = frame
    const [earlier, later] = [before.sessions.get(session), after.sessions.get(session)]
    const protocol = (earlier ?? later)?.protocol ?? ''
    const outcomes = effects.flatMap((effect) =>
      effect.type === 'outcome' && effect.to.session === session && effect.outcome.sequence === sequence
        ? [effect.outcome]
        : [],
    )
    const isNew = sequence > (earlier?.lastSequence ?? 0)
    const isAccepted = isNew && outcomes.some(({ code }) => code === undefined)
    const idsFrom = (message: number, count: number) =>
      idsOf({ index, position: messagePosition(number, message), count })
    if (frame.kind === 'control') {
      if (isAccepted) yield [frame.command.type, (commandRows[frame.command.type] as Row)(frame.command, protocol)]
    } else if (frame.transactions !== undefined) {
      yield* claimsOfPipeline(frame.transactions, pipelineResultOf(effects), idsFrom)
    } else if (frame.batch !== undefined) {
      const [name, { partition, producer, stored }] = [frame.topics[0]!, frame.batch]
      const inTransaction = producer?.isTransactional ? producer.id : undefined
      const appended: Claim = { is: 'appended', name, partition, count: frame.topics.length, producer: inTransaction }
      const used: Claim = { is: 'used', name, by: protocol }
      if (isAccepted && !hasDuplicates) yield [stored ? 'stored batch' : 'batch', [appended, used]]
    } else {
      yield ['publish', claimsOfPublish(frame, protocol)]
      const isConfirmed =
        isNew && (later?.lastSequence ?? 0) >= sequence && outcomes.every(({ code }) => code === undefined)
      if (frame.flow !== undefined && isConfirmed && !hasDuplicates)
        yield ['flow', frame.topics.map((topic, i) => ({ is: 'queued', name: topic.slice(1), ids: idsFrom(i, 1) }))]
    }
  }
}

/** model/safe-defaults.ts asserts that these messages are stored, since only the model knows their routes. */
function claimsOfPublish(frame: Extract<Frame, { kind: 'publish' }>, by: string): Claim[] {
  const settled = (frame.acks ?? []).map(({ consumer }): Claim => ({ is: 'settled', consumer }))
  const ofMessages = frame.topics.flatMap((topic, i): Claim[] => {
    const { key, keyWrite, dedupMode } = attributesOf(frame, i)
    const claims = topic.split(/[^\w.]+/).map((name): Claim => ({ is: 'used', name, by }))
    if (keyWrite) claims.push({ is: 'unset', covers: (each) => each === key })
    if (dedupMode === DedupMode.debounce) claims.push({ is: 'debounced' })
    return claims
  })
  return [...settled, ...ofMessages]
}

function* claimsOfPipeline(
  transactions: readonly RedisTransaction[],
  applied: PipelineResult | undefined,
  idsFrom: (message: number, count: number) => string[],
): Iterable<[string, Claim[]]> {
  let message = 0
  for (const [i, results] of applied?.results.entries() ?? []) {
    const { operations, commands, contents } = transactions[i]!
    const { replies = [], rejection } = applied!.commands?.[i] ?? {}
    if (commands === undefined && contents !== undefined)
      yield ['conversion', [{ is: 'converted', name: contents[0]!.key }]]
    for (const [k, command] of rejection ? [] : (commands ?? []).entries())
      yield ['raw command', claimsOfRaw(command, replies[k])]
    for (const [k, operation] of operations.entries()) {
      const [result, ids] = [results[k], idsFrom(message, countOf(operation))]
      message += ids.length
      if (result !== undefined && !('failure' in result))
        yield [`Redis ${operation.type}`, (operationRows[operation.type] as OperationRow)(operation, result, ids)]
    }
  }
}
