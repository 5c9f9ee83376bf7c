/**
 * Keeps the clients of AMQP, Kafka and SQS from deleting, purging or trimming what their protocol has never used. Their
 * tools list the queues and streams of all protocols, so a script that resets one broker would otherwise empty the
 * others. Redis's part of the rule is `isSpared` in redis/rules/key-names.ts.
 */
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { Queue, type Session, type State, type Stream } from '../../state/state.ts'
import { precondition } from '../result.ts'

/** Each protocol's bit in `usedBy`, which checkpoints store, and its name in errors. */
const protocols = new Map<string, readonly [bit: number, title: string]>([
  [Protocol.amqp, [1, 'AMQP']],
  [Protocol.kafka, [2, 'Kafka']],
  [Protocol.sqs, [4, 'SQS']],
])

/** The commands that count as a use. So does a write by name. Listing and counting do not, since sweeps do both. */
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
export function recordUse(state: State, session: Session, { type, queue, stream, validateOnly }: Fields): void {
  if (!uses.has(type) || validateOnly === true) return
  const isOfStream = type === 'declareStream' || type === 'addStreamReader'
  const object = isOfStream ? state.streams.get(stream as string) : state.queues.get(queue as string)
  if (object !== undefined) object.usedBy |= useBitOf(state, session)
}

export function foreignRejection(state: State, session: Session, object: Queue | Stream): Rejection | undefined {
  const bit = useBitOf(state, session)
  if (bit === 0 || object.usedBy & bit || hasTracesOf(session.protocol, object)) return undefined
  const [kind, title] = [object instanceof Queue ? 'queue' : 'stream', protocols.get(session.protocol)![1]]
  return precondition(`the ${kind} '${object.name}' belongs to another protocol: no ${title} client has used it`)
}

/** Tells the protocol of an object that was imported from definitions, or that is older than `usedBy`. */
function hasTracesOf(protocol: string, object: Queue | Stream): boolean {
  if (object instanceof Queue) {
    const { owner, settings } = object
    return owner !== undefined || (protocol === Protocol.amqp ? !!settings.amqp : settings.protocol?.name === protocol)
  }
  const { amqp, defaults, config, bindings, name } = object
  if (protocol !== Protocol.kafka) return protocol === Protocol.amqp && amqp !== undefined
  // Only Kafka binds a stream to its own name by default.
  const isBound = bindings.has(name) && defaults?.names.includes('binding') !== false
  return defaults?.protocol === protocol || config !== '' || isBound
}
