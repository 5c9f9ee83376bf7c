/**
 * Keeps the clients of AMQP, Kafka and SQS from deleting, purging or trimming what their protocol has never used. Their
 * tools list the queues and streams of all protocols, so a script that resets one broker would otherwise empty the
 * others. Redis's part of the rule is `isSpared` in redis/rules/key-names.ts.
 */
import { TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { Queue, type QueueBinding, type QueueExchange, type Session, type State, Stream } from '../../state/state.ts'
import { precondition } from '../result.ts'

/** Each protocol's bit in `usedBy`, which checkpoints store, how errors say that it has not used an object, and a use. */
const protocols = new Map<string, readonly [bit: number, denial: string, use: string]>([
  [Protocol.amqp, [1, 'no AMQP client has used it', 'declare it']],
  // Fetches do not go through the log, and reading a topic gives no reason to delete it.
  [Protocol.kafka, [2, 'no Kafka client has created, configured or written to it', 'produce to it']],
  [Protocol.sqs, [4, 'no SQS client has used it', 'call CreateQueue for it']],
])

/**
 * The commands that count as a use. So does a write by name. What a tool may do to all that it has listed does not count:
 * looking up, counting or tagging.
 */
const uses = new Set<Value>([
  'declareQueue',
  'configureQueue',
  'consume',
  'receive',
  'take',
  'declareStream',
  'addStreamReader',
])

/** The bit that a use by this session sets in `usedBy`. It is 0 for the SDK and Redis. */
export function useBitOf({ rules }: State, { protocol }: Session): number {
  return rules.sparesOtherProtocols ? (protocols.get(protocol)?.[0] ?? 0) : 0
}

/** Call it after a command has succeeded. */
export function recordUse(state: State, session: Session, fields: Fields): void {
  const { type, queue, stream, validateOnly, ifAbsent, ifProtocol } = fields
  // Kafka's lookups declare with `ifAbsent`, and SQS changes tags and attributes with `ifProtocol`.
  const isLookup = ifAbsent === true && session.protocol === Protocol.kafka
  if (!uses.has(type) || validateOnly === true || isLookup || ifProtocol !== undefined) return
  const isOfStream = type === 'declareStream' || type === 'addStreamReader'
  const object = isOfStream ? state.streams.get(stream as string) : state.queues.get(queue as string)
  if (object !== undefined) object.usedBy |= useBitOf(state, session)
}

export function foreignRejection(state: State, session: Session, object: Queue | Stream): Rejection | undefined {
  const bit = useBitOf(state, session)
  if (bit === 0 || object.usedBy & bit || hasTracesOf(session.protocol, object)) return undefined
  const kind = object instanceof Queue ? 'queue' : 'stream'
  const [, denial, use] = protocols.get(session.protocol)!
  const remedy = `use the CLI or the SDK, or ${use} first`
  return precondition(`the ${kind} '${object.name}' belongs to another protocol: ${denial}; ${remedy}`)
}

/** Only SNS stores attributes with an exchange, and SNS sees no other exchanges. */
export function foreignExchangeRejection(
  state: State,
  session: Session,
  exchange: QueueExchange,
): Rejection | undefined {
  if (!isOfAmqp(state, session) || exchange.protocol === undefined) return undefined
  return precondition(
    `the exchange '${exchange.name}' belongs to another protocol: it is a topic of SNS; use DeleteTopic`,
  )
}

/**
 * Other protocols bind to `amq.topic` and to SNS's topics, so AMQP removes such a binding only from a queue or stream
 * that it has used. Making one counts as a use, so that a client can undo it.
 */
export function foreignBindingRejection(state: State, session: Session, binding: QueueBinding): Rejection | undefined {
  const target = sharedTargetOf(state, session, binding)
  return target && foreignRejection(state, session, target)
}

export function recordBinding(state: State, session: Session, binding: QueueBinding): void {
  const target = sharedTargetOf(state, session, binding)
  if (target !== undefined) target.usedBy |= useBitOf(state, session)
}

function sharedTargetOf(state: State, session: Session, { from, to }: QueueBinding): Queue | Stream | undefined {
  const isShared = isOfAmqp(state, session) && (from.name === TOPICS_EXCHANGE || from.protocol !== undefined)
  return isShared && (to instanceof Queue || to instanceof Stream) ? to : undefined
}

function isOfAmqp({ rules }: State, { protocol }: Session): boolean {
  return rules.sparesOtherProtocols && protocol === Protocol.amqp
}

/** Tells the protocol of an object that was imported from definitions, or that is older than `usedBy`. */
function hasTracesOf(protocol: string, object: Queue | Stream): boolean {
  if (object instanceof Queue) {
    const { owner, settings } = object
    if (owner !== undefined || protocol === Protocol.amqp) return owner !== undefined || !!settings.amqp
    // Tags are stored there too, but only `CreateQueue` stores this time.
    return settings.protocol?.name === protocol && 'CreatedTimestamp' in settings.protocol.values
  }
  const { amqp, defaults, config, bindings, name } = object
  if (protocol !== Protocol.kafka) return protocol === Protocol.amqp && amqp !== undefined
  // Streams from before machine version 6 have no record of their protocol. Only Kafka binds one to its name by default.
  return config !== '' || (defaults === undefined ? bindings.has(name) : defaults.protocol === protocol)
}
