/**
 * What a customer, which is a principal with claims, sees of the backend that serves it (ADR 89). It gets only the errors
 * that a handler has made as its answer, and neither a stack nor the name of an instance. The errors of a queue that it
 * may read stay whole. Every protocol reaches requests and jobs through a session, so this holds for all of them.
 */
import { isAnswer, type RepliedItem, readErrorDetails, type StreamPart } from '../../wire/frames/requests.ts'
import { encodeRows } from '../../wire/frames/rows.ts'
import { historyOf, withHistory } from '../../wire/message/dead-letter-history.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../wire/message/message.ts'
import { type DeadLetterNotice, type HandlerError, SCHEMA_MISMATCH } from '../../wire/model/delivery.ts'
import { childError, type FailedChild, type FlowRow } from '../../wire/model/flow.ts'
import type { JobRow } from '../../wire/model/job.ts'
import type { QueuedMessage } from '../../wire/model/queued-message.ts'
import { readPlainValue } from '../../wire/values/value-reader.ts'

/** The text that stands for any error that was not meant for the customer. */
const FAILED = 'failed'
/** A worker answers with an error by throwing a `PermanentError`. */
const ANSWERS: readonly unknown[] = ['PermanentError']
/** A schema's issues may quote the body, so only the job's sender gets them. */
const ANSWERS_TO_SENDER = [...ANSWERS, SCHEMA_MISMATCH]

/** Returns a reply, or a part of a streamed one, as a customer gets it. */
export function replyForCustomer(item: RepliedItem): RepliedItem {
  const [request, message, code, , thrown] = item
  if (code === true) return item.with(1, partForCustomer(message!)) as unknown as RepliedItem
  return code === 'Remote' && !isOwnAnswer(thrown) ? [request, null, code, FAILED] : item
}

function partForCustomer(bytes: Uint8Array): Uint8Array {
  try {
    const [part] = readPlainValue(bytes) as [StreamPart]
    const end = part[2]
    return typeof end === 'boolean' || isOwnAnswer(end[1]) ? bytes : encodeRows([part.with(2, [FAILED, {}])])
  } catch {
    // The requester fails the stream for a malformed part.
    return new Uint8Array(0)
  }
}

function isOwnAnswer(thrown: unknown): boolean {
  const details = readErrorDetails(thrown)
  return isAnswer(details) && !details.isPassedOn
}

/** The jobs and messages in the answers and deliveries of one customer. */
export class CustomerView {
  readonly #reads: (queue: string) => boolean

  constructor(reads: (queue: string) => boolean) {
    this.#reads = reads
  }

  job<Row extends JobRow>(row: Row, queue: string): Row {
    const { state, value, child } = row
    if (child !== undefined) return { ...row, child: this.#child(child) }
    if (value === undefined || state === 'running' || state === 'completed' || this.#reads(queue)) return row
    return { ...row, value: encodeMessage(answerOf(storedError(value), ANSWERS_TO_SENDER), undefined) }
  }

  /** A child that has failed without an attempt has the error of a descendant, whose queue the row does not name. */
  childResult(row: FlowRow): FlowRow {
    return row.attempts !== undefined && this.#reads(row.queue) ? row : withAnswer(row, ANSWERS)
  }

  /** The customer may read the message, but a parent in a flow also has the error of a child in another queue. */
  records(deaths: readonly DeadLetterNotice[]): DeadLetterNotice[] {
    return deaths.map((death) => {
      const child = death.child && this.#child(death.child)
      if (child === undefined || child === death.child) return death
      const { errorStack: _, ...rest } = death
      return { ...rest, child, ...childError(child) }
    })
  }

  /** The customer may not read the message. */
  foreignRecords(deaths: readonly DeadLetterNotice[], answers = ANSWERS): DeadLetterNotice[] {
    return this.records(deaths).map((death) => {
      if (death.child === undefined) return this.#reads(death.queue) ? death : withAnswer(death, answers)
      const { errorStack: _, ...rest } = death
      return rest
    })
  }

  message<Message extends { readonly deaths?: readonly DeadLetterNotice[] | undefined }>(message: Message): Message {
    return message.deaths === undefined ? message : { ...message, deaths: this.records(message.deaths) }
  }

  /** A message that the customer has sent to a queue that it may not read. */
  sentMessage({ consumer: _consumer, client: _client, node: _node, ...sent }: QueuedMessage): QueuedMessage {
    const { lastError, deaths, message } = sent
    const history = historyOf(message)
    const shownHistory = history && { ...history, deaths: this.foreignRecords(history.deaths, ANSWERS_TO_SENDER) }
    return {
      ...sent,
      ...(lastError && { lastError: answerOf(lastError, ANSWERS_TO_SENDER) }),
      ...(deaths && { deaths: this.foreignRecords(deaths, ANSWERS_TO_SENDER) }),
      ...(shownHistory && { message: withHistory(message, shownHistory) ?? encodeMessage(undefined, undefined) }),
    }
  }

  #child(child: FailedChild): FailedChild {
    const { error, ...rest } = child
    return error === undefined || this.#reads((child.cause ?? child).queue) ? child : rest
  }
}

function answerOf({ error, errorName }: HandlerError, answers: readonly unknown[]): HandlerError {
  return answers.includes(errorName) && typeof error === 'string' ? { error, errorName } : { error: FAILED }
}

function withAnswer<Row extends HandlerError>(row: Row, answers: readonly unknown[]): Row {
  const { error, errorName: _name, errorStack: _stack, ...rest } = row
  return error === undefined ? row : ({ ...rest, ...answerOf(row, answers) } as Row)
}

/** A client in another language may have stored any bytes. */
function storedError(value: Uint8Array): HandlerError {
  try {
    return Object(decodeBody(decodeMessage(value).body))
  } catch {
    return {}
  }
}
