/**
 * Moves messages between queues: a redrive returns dead letters to the queues that they came from, and a move takes all
 * ready messages to another queue. The cluster does the work, and the client polls its progress.
 */

import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import type { RedriveStats } from '../../wire/model/queue-stats.ts'
import { flag, integer } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import type { OnResult } from '../publish/pending-items.ts'
import type { Session } from '../session.ts'
import { changeDeadLetters, type OwnDeadLetters } from './own-dead-letters.ts'
import { readFilter } from './peek.ts'
import { type MessageSelector, SingleMessageCall } from './single-messages.ts'

interface TransferOptions {
  /** The maximum number of messages to move per second, from 1 to 1,000,000. Default: no limit. */
  readonly perSecond?: number | undefined
  /** Called with the number of messages moved so far, whenever the client sees it change. */
  readonly onProgress?: ((moved: number) => void) | undefined
  /** Stops the operation, which rejects with `Aborted`. Messages that are already moved stay moved. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `queue.redrive`. */
export interface RedriveOptions extends OwnDeadLetters, TransferOptions {
  /**
   * Only the dead letters with these ids, or `{ dedupId }`. Ids that the queue does not have are skipped, and an empty
   * list moves nothing. An explicit `undefined` is rejected. Cannot be combined with `perSecond`. Default: all dead
   * letters.
   */
  readonly ids?: readonly MessageSelector[] | undefined
  /** The target queue. Default: the queue that each dead letter came from. */
  readonly to?: string | undefined
  /**
   * With `continue`, each redriven parent job of a flow runs even if its children have failed, as if it had been
   * created with this option. Default: a parent fails again if a child stays failed.
   */
  readonly onChildFailure?: 'continue' | undefined
}

/** Options of `queue.move`. */
export interface MoveOptions extends TransferOptions {
  /** The target queue, which must exist. */
  readonly to: string
  /** The maximum number of messages to move, the oldest first, from 1 to 1,000,000,000. Default: all. */
  readonly max?: number | undefined
  /**
   * For a group: also move the messages that it has not read from its stream yet, up to the size of its backlog at the
   * start. Other queues ignore the option. Default false.
   */
  readonly unread?: boolean | undefined
}

/** The first and the longest poll interval, milliseconds. The first is short, since most redrives end quickly. */
const POLL_MS = 50
const POLL_MS_MAX = 1_000

/** The highest values of the options `perSecond` and `max` that the cluster accepts. */
const PER_SECOND_MAX = 1_000_000
const MOVED_MAX = 1_000_000_000

const REDRIVE_OPTIONS: readonly (keyof RedriveOptions)[] = [
  'ids',
  'to',
  'own',
  'origin',
  'reason',
  'onChildFailure',
  'perSecond',
  'onProgress',
  'signal',
]
const MOVE_OPTIONS: readonly (keyof MoveOptions)[] = ['to', 'max', 'unread', 'perSecond', 'onProgress', 'signal']

export async function redrive(
  queue: string,
  options: RedriveOptions = {},
  session: Session,
  timeoutMs: number,
): Promise<number> {
  rejectUnknown('redrive', options, REDRIVE_OPTIONS)
  checkQueueName(queue)
  const { to, onChildFailure, onProgress } = options
  if (to !== undefined) checkQueueName(to)
  const continuesParents = onChildFailure === undefined ? undefined : true
  if (continuesParents && onChildFailure !== 'continue')
    throw new MeshError('Validation', "onChildFailure of redrive must be 'continue'")
  // Check with `in`, so that `ids: undefined` is rejected and does not move all dead letters by mistake.
  const hasIds = 'ids' in options
  if (hasIds && options.perSecond !== undefined)
    throw new MeshError('Validation', 'redrive takes ids or perSecond, not both')
  if (hasIds && !Array.isArray(options.ids))
    throw new MeshError('Validation', 'ids must be a list of message ids; omit it to redrive all dead letters')
  const fields = { ...readFilter(options), ...defined({ to, continuesParents }), ...rateOf(options) }
  return await changeDeadLetters('redrive', queue, options, session, (holder, origin, before) => {
    const part = { ...options, origin, onProgress: onProgress && ((moved: number) => onProgress(before + moved)) }
    if (hasIds) return new SingleMessageCall(holder, session, timeoutMs).redrive(options.ids!, part, continuesParents)
    const command = { type: 'redrive', queue: holder, ...fields, ...defined({ origin }), mayStop: true } as const
    return transfer(command, part, session, timeoutMs)
  })
}

export async function move(queue: string, options: MoveOptions, session: Session, timeoutMs: number): Promise<number> {
  rejectUnknown('move', options, MOVE_OPTIONS)
  checkQueueName(queue)
  const { to, max } = options ?? {}
  if (to === undefined) throw new MeshError('Validation', 'move needs the option `to`, the name of a queue')
  checkQueueName(to)
  const fields = { to, ...(max !== undefined && { max: integer('max', max, 1, MOVED_MAX) }), ...rateOf(options) }
  const unread = flag('unread', options.unread, false) && { unread: true }
  return await transfer({ type: 'move', queue, ...fields, ...unread, mayStop: true }, options, session, timeoutMs)
}

function rateOf({ perSecond }: TransferOptions): Pick<TransferOptions, 'perSecond'> {
  return perSecond === undefined ? {} : { perSecond: integer('perSecond', perSecond, 1, PER_SECOND_MAX) }
}

/** Resolves with the number of moved messages. An abort stops the redrive or move in the cluster too. */
async function transfer(
  command: Extract<ControlCommand, { readonly type: 'redrive' | 'move' }>,
  { perSecond, onProgress, signal }: TransferOptions,
  session: Session,
  timeoutMs: number,
): Promise<number> {
  const { queue } = command
  const end = (redrive: number) =>
    session.publisher.command({ type: 'endRedrive', queue, redrive }, timeoutMs).catch(() => {})
  const onResult: OnResult = ({ redrive }, isLate) => {
    // If the call has already failed, stop the redrive that the cluster has just started. No caller is watching it.
    if (isLate) void end(redrive as number)
  }
  const result = await session.publisher.command(command, timeoutMs, onResult, signal)
  const id = result.redrive as number
  try {
    return await follow(queue, id, session, perSecond !== undefined, onProgress, signal)
  } catch (error) {
    if (signal?.aborted) await end(id)
    throw error
  }
}

/** Resolves with the number of moved messages when the redrive or move has ended. */
async function follow(
  queue: string,
  id: number,
  session: Session,
  hasRate: boolean,
  onProgress: RedriveOptions['onProgress'],
  signal: AbortSignal | undefined,
): Promise<number> {
  let moved = 0
  let hasWarned = false
  for (let pollMs = POLL_MS; ; pollMs = Math.min(2 * pollMs, POLL_MS_MAX)) {
    const redrives = await poll(queue, session, signal)
    const progress = redrives?.find(({ redrive }) => redrive === id)
    const hasProgressed = progress !== undefined && progress.moved !== moved
    if (hasProgressed) {
      moved = progress.moved
      onProgress?.(moved)
    }
    if (progress?.waitsForMemory && !hasWarned) {
      hasWarned = true
      session.warn(`the cluster is low on memory: the move from '${queue}' waits until its target is consumed`)
    }
    if (redrives !== undefined && (progress === undefined || progress.isDone)) return resultOf(progress, moved)
    const { clock } = session
    // Under `meshmq/testing`, nothing advances the virtual clock while a test awaits this call, so advance it here.
    // When a log entry has used up its work budget, the cluster continues the work only a millisecond later.
    if (clock.advance && !hasRate && (hasProgressed || pollMs === POLL_MS)) await clock.advance(hasProgressed ? 1 : 0)
    else await sleep(clock, pollMs, signal, 'unknown')
  }
}

const stops = {
  full: ['QueueFull', 'is full'],
  deleted: ['NotFound', 'was deleted'],
  forbidden: ['Forbidden', 'is no longer permitted to the user'],
} as const

/**
 * Returns the number of moved messages, and throws unless all were moved. `progress` is undefined if the cluster has
 * forgotten the redrive.
 */
function resultOf(progress: RedriveStats | undefined, moved: number): number {
  if (progress === undefined) {
    const message = `the move has ended after at least ${counted(moved, 'message')}, and the cluster no longer knows its result`
    throw new MeshError('NotFound', message, { outcome: 'unknown', moved })
  }
  if (progress.stoppedBy === undefined) return moved
  const { queue, reason } = progress.stoppedBy
  const [code, cause] = stops[reason]
  const message = `the queue '${queue}' ${cause}: ${counted(moved, 'message was', 'messages were')} moved, and the others stay where they are`
  const outcome = moved > 0 ? 'applied' : 'not-applied'
  throw new MeshError(code, message, { outcome, moved })
}

/** Polls the queue's redrives. Returns undefined after a retryable error, since the redrive continues regardless. */
async function poll(
  queue: string,
  { queries }: Session,
  signal: AbortSignal | undefined,
): Promise<readonly RedriveStats[] | undefined> {
  try {
    const stats = await queries.ask('queue', { name: queue, consistent: true }, { signal })
    return stats.redrives ?? []
  } catch (error) {
    if (error instanceof MeshError && error.retryable) return undefined
    throw error
  }
}
