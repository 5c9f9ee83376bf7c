/** Builds the replies of applied commands. A failure here must not look as if a write had not been applied. */
import { MeshError } from '../../../../wire/errors.ts'
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import { isRead, namesOf, type Operation } from '../../../../wire/redis/operations.ts'
import { errorOf, refusal, wrongType } from '../../../redis-keyspace/base/errors.ts'
import { Aggregate, ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { reportNameConflict } from '../../shared/names.ts'
import type { SessionView } from '../../shared/session-view.ts'
import type { Answer, Connection } from '../command.ts'
import { UnknownOutcome } from './frames.ts'
import { isLoss, ReplyTooLarge } from './reads.ts'
import type { PlannedAnswer, Step } from './steps.ts'
import type { Blocked } from './waiters.ts'

/** The operations that deliver pending entries again: those of XCLAIM, XAUTOCLAIM, and XREADGROUP with an id. */
const REDELIVERIES: readonly Operation['type'][] = ['claim', 'claimIdle', 'retake']

/** The reply to an EXEC whose commands were all queued, and then refused together. */
class ExecAbort extends ErrorReply {
  readonly cause: ErrorReply

  constructor(cause: ErrorReply) {
    super(`EXECABORT Transaction discarded because of: ${cause.text}`)
    this.cause = cause
  }
}

export function execAbort(cause: ErrorReply): ExecAbort {
  return cause instanceof ExecAbort ? cause : new ExecAbort(cause)
}

/** Returns the error reply if the state machine has rejected and rolled back the transaction's commands. */
export function rejectionOf({ commandResults, shared }: Step): ErrorReply | undefined {
  const reply = commandResults?.rejection && errorOf(commandResults.rejection)
  return reply && shared?.isExec ? execAbort(reply) : reply
}

/** Returns the error if the reply is one. A failure while building a reply is a sequence of errors, one for each request. */
export function errorIn(reply: Reply | Blocked): ErrorReply | undefined {
  const first = reply instanceof Aggregate && reply.kind === 'sequence' ? reply.items[0] : reply
  return first instanceof ErrorReply ? first : undefined
}

/** Returns a promise only if messages must be loaded for the reply. */
export function replyOf(connection: Connection, step: Step, planned = step.answers[0]!): ReturnType<Answer> {
  try {
    const reply = rejectionOf(step) ?? planned.answer()
    return reply instanceof Promise ? awaited(connection, planned, reply) : explained(connection, planned, reply)
  } catch (thrown) {
    return failureOf(connection, planned, thrown)
  }
}

function awaited(
  connection: Connection,
  planned: PlannedAnswer,
  reply: Promise<Reply | Blocked>,
): Promise<Reply | Blocked> {
  return reply.then(
    (loaded) => explained(connection, planned, loaded),
    (thrown) => failureOf(connection, planned, thrown),
  )
}

function explained(connection: Connection, { operations }: PlannedAnswer, reply: Reply | Blocked): Reply | Blocked {
  return reply === wrongType ? wrongTypeOf(connection, operations) : reply
}

function failureOf(connection: Connection, { count, writes, operations }: PlannedAnswer, thrown: unknown): Reply {
  if (thrown instanceof MeshError && writes && redeliversOffloaded(connection, operations)) {
    return errorOf({ code: thrown.code, message: `the entries are pending for this consumer, but ${thrown.message}` })
  }
  // A client that reconnects would meet a lost message again, and never learn the cause.
  if (isLoss(thrown) && writes && count === 1) return refusal(`the command was applied, but ${thrown.message}`)
  if (thrown instanceof MeshError && (writes || thrown.outcome !== 'not-applied'))
    throw new UnknownOutcome(thrown.message)
  if (thrown instanceof ReplyTooLarge && writes) throw new UnknownOutcome(thrown.text)
  const known = thrown === wrongType ? wrongTypeOf(connection, operations) : thrown
  const reply = known instanceof MeshError ? errorOf(known) : known
  if (!(reply instanceof ErrorReply)) throw thrown
  return new Aggregate('sequence', new Array<Reply>(count).fill(reply))
}

/** Whether each operation is either a read, or a redelivery of pending entries from an offloaded stream. */
function redeliversOffloaded({ login, services }: Connection, operations: readonly Operation[]): boolean {
  const view = login.raw && services.host.viewOf(login.raw.session)
  return operations.every(
    (each) => isRead(each) || (REDELIVERIES.includes(each.type) && view?.streamMetadata(each.name)?.offload),
  )
}

/** Returns the WRONGTYPE error, with the cause if one of the keys is a queue or stream that Redis cannot use in this way. */
function wrongTypeOf({ login, services }: Connection, operations: readonly Operation[]): ErrorReply {
  const view = login.raw && services.host.viewOf(login.raw.session)
  for (const name of operations.flatMap(namesOf)) {
    const cause = view?.whyUnusable(name)
    if (cause !== undefined) return new ErrorReply(`${wrongType.text}: '${name}' is ${cause}, which Redis cannot use`)
  }
  const write = view && operations.find((each) => writesForeignKind(view, each))
  const conflict =
    write && reportNameConflict(services.host, 'redis', write.name, write.type === 'push' ? 'queue' : 'stream')
  const foreign = operations.flatMap(namesOf).find((name) => view?.isForeignKey(name))
  const cause = conflict ?? (foreign && `'${foreign}' is a queue or stream of another protocol, so use another key`)
  return cause === undefined ? wrongType : new ErrorReply(`${wrongType.text}: ${cause}`)
}

/**
 * Whether the operation pushes to a stream, or appends to a queue, that another protocol has created. Among Redis's own
 * keys, the error keeps Redis's exact text.
 */
function writesForeignKind(view: SessionView, { type, name }: Operation): boolean {
  if (type === 'push') {
    const stream = view.streamMetadata(name)
    return stream !== undefined && ((stream.protocol ?? Protocol.redis) !== Protocol.redis || stream.config !== '')
  }
  const queue = type === 'append' || type === 'createGroup' ? view.queueInfo(name) : undefined
  return (queue?.amqp ?? queue?.protocol) !== undefined
}
