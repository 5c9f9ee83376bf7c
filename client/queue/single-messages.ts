/**
 * Reads and changes single messages of a queue. A change takes two steps: a node locates the message, which may need
 * its disk, and a command then names the position that the node found. If the message has left that position meanwhile,
 * the command skips it.
 */

import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { PublishSearch, QueryAnswer, QueryRequest } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { checkQueueName, checkText } from '../../wire/model/name-checks.ts'
import type { MessagePage, MessageRef, QueuedMessage } from '../../wire/model/queued-message.ts'
import { aborted } from '../base/abort.ts'
import { flag } from '../base/option-values.ts'
import { defined, isOptions, rejectUnknown } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import { jobsOf, readFlow, readJobPage, type SendQuery } from '../message/flow-reads.ts'
import type { Result } from '../publish/pending-items.ts'
import type { Session } from '../session.ts'
import { insteadOfId, messagesOfPublish, readId, readPublishId } from './find.ts'
import { Listed, type ListOptions, readListOptions } from './list.ts'
import { type DeadLetterFilter, readFilter } from './peek.ts'

/** Selects a message by its id, or by its `dedupId` for as long as the cluster remembers that `dedupId`. */
export type MessageSelector = string | { readonly dedupId: string }

/**
 * Options of `queue.get`, `queue.remove` and `queue.promote`. A dead-letter queue has several copies of a message that
 * failed in several queues, and the filters choose among them.
 */
export interface SingleMessageOptions extends DeadLetterFilter {
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `queue.remove`. */
export interface RemoveOptions extends SingleMessageOptions {
  /**
   * For a parent in a flow: also remove its running descendants, which aborts the `signal` of their messages. Default
   * false: they may finish.
   */
  readonly abortRunning?: boolean | undefined
}

/**
 * How often `queue.remove` tries to delete a message. It tries again if the message changes its state between the query
 * that locates it and the command that deletes it.
 */
const REMOVE_TRIES_MAX = 100
const CANCEL_POLL_MS = 10

interface ChosenDeadLetters extends SingleMessageOptions {
  readonly to?: string | undefined
  readonly onProgress?: ((moved: number) => void) | undefined
}

type Change = Extract<ControlCommand, { type: 'removeMessages' | 'promoteMessages' | 'redriveMessages' }>
type Fields = QueryRequest<'list'> & QueryRequest<'locate'>
type MessageId = Pick<QueuedMessage, 'session' | 'sequence'>

/** The state of one call on single messages, such as `queue.get` or `queue.remove`. */
export class SingleMessageCall {
  /** If set, the call sees only the copies that pass this test. A command skips a copy that has changed since then. */
  only: ((copy: QueuedMessage) => boolean) | undefined
  readonly #queue: string
  readonly #session: Session
  readonly #timeoutMs: number
  readonly #queryMsMax: number
  #signal: AbortSignal | undefined
  /** Set if the last search has found its job in a Redis worker's processing list, and not in the queue. */
  #processing: MessagePage['processing']

  constructor(queue: string, session: Session, timeoutMs: number, queryMsMax = Number.POSITIVE_INFINITY) {
    this.#queue = queue
    this.#session = session
    this.#timeoutMs = timeoutMs
    this.#queryMsMax = queryMsMax
  }

  async list(options: ListOptions | undefined): Promise<{ messages: Listed[]; next: string | undefined }> {
    const fields = readListOptions(options)
    this.#begin(options)
    const { messages, next } = await this.#query('list', fields)
    return { messages: messages.map((row) => new Listed(row, this.#session.settles.idPrefix)), next }
  }

  /** Returns an array with the selected message, or an empty array. `call` is the method's name for error messages. */
  async get(selector: MessageSelector, options: SingleMessageOptions | undefined, call = 'get'): Promise<Listed[]> {
    const fields = { ...(await this.#beginWith(call, selector, options)), withBodies: true }
    // A search by id can stop at the first match. A search by dedupId must be completed, to check that only one message
    // has it.
    const rows = await this.#locate(fields, typeof selector === 'string')
    return rows.slice(0, 1).map((row) => new Listed(row, this.#session.settles.idPrefix))
  }

  /** The job that the last search has found in a Redis worker's list. A user who may not read the list gets no name. */
  get processing(): { readonly id: string; readonly list: string | undefined } | undefined {
    return this.#processing && { id: this.#textOf(this.#processing), list: this.#processing.list }
  }

  /** Like `get`, but follows a job that holds its dedup id into a Redis worker's processing list. */
  async getOrFollow(selector: MessageSelector, options: SingleMessageOptions | undefined): Promise<Listed[]> {
    const found = await this.get(selector, options)
    const { id, list } = this.processing ?? {}
    if (list === undefined) return found
    const moved = await this.#inQueue(list).get(id!, options).catch(unlessNotFound)
    return (moved ?? []).map((message) => Object.assign(message, { state: 'in-flight', processingList: list }))
  }

  #inQueue(queue: string): SingleMessageCall {
    return new SingleMessageCall(queue, this.#session, this.#timeoutMs)
  }

  async remove(selector: MessageSelector, options: RemoveOptions | undefined): Promise<boolean> {
    let fields = await this.#beginWith('remove', selector, options, ['abortRunning'])
    const abortsRunning = flag('abortRunning', options?.abortRunning, false)
    const [ref] = fields.messages as [MessageRef]
    let removed = 0
    for (let tries = 0; tries < REMOVE_TRIES_MAX; tries++) {
      const rows = await this.#locate(fields)
      const { processing } = this
      if (processing !== undefined) {
        const { id, list } = processing
        if (list === undefined)
          throw new MeshError(
            'Forbidden',
            `a Redis worker has moved the job ${id} to a list that the user may not read`,
          )
        if (await this.#inQueue(list).remove(id, options).catch(unlessNotFound)) return true
        fields = { ...fields, messages: [idOf(this.#processing!)] }
        continue
      }
      if (rows.length === 0) return removed > 0
      const id = idOf(rows[0]!)
      // Retries select the message by its id, because its dedupId may belong to another message by then.
      fields = { ...fields, messages: [id] }
      const release = 'dedupId' in ref ? { ...ref, ...id } : undefined
      const { count, hasParent } = await this.#change({ type: 'removeMessages', ...defined({ release }) }, rows)
      if (hasParent) await this.#finishCancellation(rows[0]!, abortsRunning)
      removed += count
      if (count === rows.length) return removed > 0
    }
    const problem = `the message changed its state in each of ${REMOVE_TRIES_MAX} tries: pause the queue to remove it`
    throw new MeshError('Timeout', problem, { outcome: removed > 0 ? 'unknown' : 'not-applied' })
  }

  /**
   * Waits until the cluster has removed the descendants of a removed parent job, which takes several log entries in a
   * large flow. The removal continues even if this client cannot poll its progress.
   */
  async #finishCancellation(parent: QueuedMessage, abortsRunning: boolean): Promise<void> {
    const { queries, settles, clock } = this.#session
    const signal = this.#signal
    const send: SendQuery = (what, fields) => queries.ask(what, { ...fields, consistent: true }, { signal })
    const job = { ...idOf(parent), queue: this.#queue, idPrefix: settles.idPrefix }
    try {
      // To query the flow of a dead letter, the queue in which its job failed is needed. Try each queue in the
      // message's dead-letter history.
      for (const { queue } of parent.isDead ? parent.deaths! : []) {
        job.queue = queue
        if ((await readJobPage(send, job)) !== undefined) break
      }
      // Under `meshmq/testing`, advance the virtual clock instead of sleeping, or the removal would not continue.
      while ((await readJobPage(send, job))?.isRemoving)
        await (clock.advance?.(1) ?? sleep(clock, CANCEL_POLL_MS, signal))
      const root = abortsRunning ? await readFlow(send, job) : undefined
      const removed = root && jobsOf(root).find(({ id }) => id === this.#textOf(parent))
      for (const { id, queue, state } of removed ? jobsOf(removed) : []) {
        if (state !== 'running') continue
        if (queue === undefined) throw new MeshError('Forbidden', `the user may not see the queue of the job ${id}`)
        await this.#inQueue(queue).remove(id, { signal })
      }
    } catch (cause) {
      if (!(cause instanceof MeshError)) throw cause
      // Ignore `Forbidden`: a user may be allowed to remove a dead letter, but not to query its flow.
      if (cause.code === 'Forbidden' && !abortsRunning) return
      const problem = `the parent is removed, but some of its descendants may still run: ${cause.message}`
      throw new MeshError(cause.code, problem, { outcome: 'applied', cause })
    }
  }

  /**
   * Makes a delayed message due now. If the message moves between the search and the command, there is no retry. The
   * answer "not delayed" is still correct, because it was true at some moment during the call.
   */
  async promote(selector: MessageSelector, options: SingleMessageOptions | undefined): Promise<boolean> {
    const rows = await this.#locate(await this.#beginWith('promote', selector, options))
    const delayed = rows.filter(({ state }) => state === 'delayed')
    if (delayed.some(isUnread)) {
      const problem = `the group '${this.#queue}' cannot end a delay of its stream, which applies to all readers`
      throw new MeshError('Precondition', `${problem}: remove the message, and append it again without a delay`)
    }
    return (await this.#change({ type: 'promoteMessages' }, delayed)).count > 0
  }

  /**
   * Redrives the dead letters with these ids. Each message is tried only once. It may have been redriven and have
   * failed again meanwhile, and a second try would then redrive it twice.
   */
  async redrive(
    ids: readonly MessageSelector[],
    options: ChosenDeadLetters,
    continuesParents: true | undefined,
  ): Promise<number> {
    const { to, onProgress } = options
    const filter = readFilter(options)
    const refs = ids.map((id) => this.#refOf('redrive', id))
    this.#begin(options)
    // Resolve all dedupIds first. If one matches several messages, the call then fails before anything is moved.
    const chosen = new Map<string, MessageId>()
    for (const ref of refs) {
      const found =
        'dedupId' in ref
          ? await this.#locate({ messages: [ref], ...filter })
          : ((await this.#resolve(ref)) as readonly MessageId[])
      for (const id of found) chosen.set(this.#textOf(id), idOf(id))
    }
    let moved = 0
    let left = 0
    for (const messages of chunksOf([...chosen.values()])) {
      const rows = await this.#locate({ messages, ...filter })
      const dead = rows.filter(({ isDead, state }) => isDead && state === 'ready')
      const { count, full } = await this.#change(
        { type: 'redriveMessages', ...defined({ to, continuesParents }) },
        dead,
      )
      moved += count
      left += full
      if (count > 0) onProgress?.(moved)
    }
    if (left === 0) return moved
    const problem = `a target queue is full: ${counted(moved, 'message was', 'messages were')} moved, and ${left} stay where they are`
    throw new MeshError('QueueFull', problem, { outcome: moved > 0 ? 'applied' : 'not-applied', moved })
  }

  #begin(options: SingleMessageOptions | undefined): void {
    checkQueueName(this.#queue)
    this.#signal = options?.signal
    if (this.#signal?.aborted) throw aborted(this.#signal, 'not-applied')
  }

  /** Prepares a call on one message, and returns the fields of the query that locates the message. */
  async #beginWith(
    call: string,
    selector: MessageSelector,
    options: SingleMessageOptions | undefined,
    more: readonly string[] = [],
  ): Promise<Fields> {
    rejectUnknown(call, options, ['origin', 'reason', 'signal', ...more], 'second')
    const [ref, filter] = [this.#refOf(call, selector), readFilter(options || {})]
    this.#begin(options)
    return { messages: await this.#resolve(ref), ...filter }
  }

  /** Resolves the id of an SNS publish to the messages that it stored. Any other reference is returned unchanged. */
  async #resolve(ref: MessageRef | PublishSearch): Promise<readonly MessageRef[]> {
    return 'from' in ref ? await messagesOfPublish(ref, this.#signal, this.#session) : [ref]
  }

  #refOf(call: string, selector: MessageSelector): MessageRef | PublishSearch {
    const { idPrefix } = this.#session.settles
    if (typeof selector === 'string') return readPublishId(selector, idPrefix) ?? readId(selector, idPrefix)
    checkSelector(call, selector)
    return { dedupId: checkText('dedupId', selector.dedupId) }
  }

  /**
   * Finds the messages listed in `fields.messages`. Searches the queue, and for a stream group also the unread part of
   * its stream. A search by dedupId must list nothing else, and throws Precondition if several messages match.
   */
  async #locate(fields: Fields, isOneEnough = false): Promise<readonly QueuedMessage[]> {
    if (fields.messages!.length === 0) return []
    let { messages: rows, isGroup } = await this.#search(fields, isOneEnough)
    if (isGroup && rows.length === 0) rows = (await this.#search({ ...fields, unread: true }, isOneEnough)).messages
    // Search the queue again. The stream group may have moved the message from the stream into its queue between the
    // two searches above.
    if (isGroup && rows.length === 0) rows = (await this.#search(fields, isOneEnough)).messages
    const [ref] = fields.messages as [MessageRef]
    const ids = new Set(rows.map((row) => this.#textOf(row)))
    if (!('dedupId' in ref) || ids.size <= 1) return rows
    const problem = `${ids.size} messages in the queue '${this.#queue}' have the dedupId '${ref.dedupId}'`
    const advice = `name one by its id: ${[...ids].sort().join(', ')}`
    throw new MeshError('Precondition', `${problem}; ${advice}`, { outcome: 'not-applied' })
  }

  /** With `isOneEnough`, the search stops at the first page with a match. */
  async #search(fields: Fields, isOneEnough: boolean): Promise<MessagePage> {
    const messages: QueuedMessage[] = []
    for (let after: string | undefined; ;) {
      // A node reads the errors of dead letters only together with their bodies.
      const page = await this.#query('locate', { ...fields, ...defined({ after, withBodies: this.only && true }) })
      messages.push(...page.messages.filter(this.only ?? Boolean))
      after = page.next
      this.#processing = messages.length === 0 ? page.processing : undefined
      if (after === undefined || (isOneEnough && messages.length > 0)) return { ...page, messages }
    }
  }

  #textOf({ session, sequence }: MessageId): string {
    return `${this.#session.settles.idPrefix}${session}-${sequence}`
  }

  #query<Kind extends 'list' | 'locate'>(what: Kind, fields: QueryRequest<Kind>): Promise<QueryAnswer<Kind>> {
    const query = { ...fields, name: this.#queue, consistent: true }
    return this.#session.queries.ask(what, query, {
      signal: this.#signal,
      timeoutMsMax: this.#queryMsMax,
    })
  }

  /**
   * Removes, promotes or redrives the located messages. Resolves with the number of changed messages (`count`), and the
   * number that a redrive left in place because their target queue was full (`full`).
   */
  async #change(
    change: Pick<Change, 'type'>,
    rows: readonly QueuedMessage[],
  ): Promise<{ count: number; full: number; hasParent: boolean }> {
    const sums = { count: 0, full: 0, hasParent: false }
    for (const messages of chunksOf(rows.map(({ handle }) => handle))) {
      const command = { ...change, queue: this.#queue, messages }
      const result: Result = await this.#session.publisher.command(command, this.#timeoutMs, undefined, this.#signal)
      sums.count += Number(result.count)
      sums.full += Number(result.full ?? 0)
      sums.hasParent ||= result.parents !== undefined
    }
    return sums
  }
}

/** A Redis list is deleted when its last element leaves. */
function unlessNotFound(error: unknown): undefined {
  if (error instanceof MeshError && error.code === 'NotFound') return undefined
  throw error
}

function isUnread({ handle }: QueuedMessage): boolean {
  return handle.unread !== undefined
}

function idOf({ session, sequence }: MessageId): MessageId {
  return { session, sequence }
}

function* chunksOf<T>(items: readonly T[]): Generator<T[]> {
  for (let at = 0; at < items.length; at += limits.namedMessagesMax) yield items.slice(at, at + limits.namedMessagesMax)
}

export function checkSelector(call: string, selector: MessageSelector): void {
  if (typeof selector === 'string' || (isOptions(selector) && selector.dedupId !== undefined)) return
  throw new MeshError('Validation', `${call} takes the id of a message, or { dedupId }, ${insteadOfId(selector)}`)
}
