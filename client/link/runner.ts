/**
 * Runs a link in rounds. A round reads the link's record, reads one page of the source, and commits the copies with the
 * new record in one transaction, on the condition that the record is unchanged. No position is kept between rounds, so
 * after any error or unknown outcome the next round simply begins.
 */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { LINK_HEARTBEAT_MS, LINKS_STORE, type LinkProblem, type LinkRecord } from '../../wire/model/links/link.ts'
import { endOfLog, includesPoint, isForgotten, TERMS_KEPT_MAX } from '../../wire/model/links/term-history.ts'
import { replacedStreamText, type StreamPage } from '../../wire/model/stream.ts'
import { LinkRecords } from '../admin/links.ts'
import { defined } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import { Client } from '../client.ts'
import type { Packed } from '../publish/pending-items.ts'
import { contentOf } from '../publish/pending-transaction.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { storeWrite } from '../publish/stream-writes.ts'
import type { Start } from '../stream/read-options.ts'
import type { StoreEntry } from '../stream/store.ts'
import { offsetsAfter } from '../stream/stream-message.ts'
import { copyOf, type SourceMessage, sourceMessagesOf } from './copy.ts'
import { distance, type EndState, isSameTerm, LinkEnd, lagOf, sourceOf } from './link-end.ts'

/** The pause after an error. A standby takes over when the record has not changed for this long. */
const PAUSE_MS = 500
/** The longest pause of a stopped link between two attempts. Each refused attempt costs the destination a log entry. */
const STOPPED_MS_MAX = 10_000
const POLL_MS = 2_000
/** A runner records temporary errors at most this often, since the write makes the batch of another runner conflict. */
const OUTAGE_REPORT_MS = 30_000
const OUTAGE_CHARACTERS_MAX = 1_000
/** Each message may have its own topic, and the record needs one too. */
const BATCH_MESSAGES_MAX = limits.frameTopicsMax - 1

export interface RunnerSettings {
  readonly name: string
  readonly from: Client
  readonly stream: string
  readonly to: Client
  readonly into: string
  readonly start: Start
  readonly maxHops: number
  readonly signal: AbortSignal | undefined
}

type Entry = StoreEntry<LinkRecord>

/** Ends a round with a problem, which is written to the record together with `changes`. */
class Stop extends Error {
  readonly changes: Partial<LinkRecord>

  constructor(kind: LinkProblem['kind'], message: string, changes: Partial<LinkRecord> = {}) {
    super(message)
    this.changes = { afterRefused: undefined, outage: undefined, ...changes, problem: { kind, message } }
  }
}

export class LinkRunner {
  readonly #settings: RunnerSettings
  readonly #source: LinkEnd
  readonly #destination: LinkEnd
  readonly #records: LinkRecords
  readonly #context: SessionContext
  /** The state of the source before the next read. Undefined after an error. */
  #before: EndState | undefined
  /** The state of the destination before the round has read the record. */
  #destinationBefore: EndState | undefined
  /** Halved when the destination refuses a batch, until the refused message is alone. Doubled after a success. */
  #batchMax = BATCH_MESSAGES_MAX
  #stoppedMs = PAUSE_MS
  #heartbeatDueMs = 0
  #outageReportDueMs = 0
  #warning: string | undefined

  constructor(settings: RunnerSettings) {
    const { from, stream, to, into, signal } = settings
    this.#settings = settings
    this.#source = new LinkEnd('source', from, stream, signal)
    this.#destination = new LinkEnd('destination', to, into, signal)
    this.#records = new LinkRecords(to.store(LINKS_STORE), signal)
    this.#context = this.#destination.session.context()
  }

  /** Resolves when the link is removed. */
  async run(): Promise<void> {
    const { name, stream, into, signal } = this.#settings
    for (let isOpen = false, isStandby = false; ; ) {
      try {
        if (!isOpen) await this.#open()
        isOpen = true
        const entry = await this.#records.get(name)
        if (entry === undefined || entry.value.isRemoved) return
        if (entry.value.stream !== stream || entry.value.into !== into)
          throw new MeshError(
            'Precondition',
            `the link '${name}' copies '${entry.value.stream}' into '${entry.value.into}'`,
          )
        if (isStandby) isStandby = await this.#changesWithin(entry.revision, PAUSE_MS)
        else await this.#round(entry).catch((error: unknown) => this.#stop(entry, error))
      } catch (error) {
        if (!(error instanceof MeshError) || !(isTransient(error) || error.retryable)) throw error
        if (error.code === 'Unsupported' && !isOpen) throw error
        this.#before = undefined
        isStandby = error.code === 'Conflict'
        if (isStandby) continue
        this.#warn('a link waits', error.message)
        await this.#reportOutage(error)
        await sleep(this.#context.clock, PAUSE_MS, signal)
      }
    }
  }

  /** Creates the link, or resumes a removed one. */
  async #open(): Promise<void> {
    const { name, stream, into, start } = this.#settings
    const { value: known, revision = null } = (await this.#records.get(name)) ?? {}
    if (known !== undefined && !known.isRemoved) return
    checkEnds(await this.#source.state(), await this.#destination.state())
    if (known?.stream === stream && known.into === into)
      return await this.#records.add(name, { ...known, isRemoved: undefined }, revision)
    const position = await this.#source.positionAt(start)
    // A retention that is removing messages may take the oldest ones before the first read.
    const skipsGaps = start.kind === 'first' && position.offsets.some((offset) => offset > 0)
    const counts = { copied: 0, skipped: 0, filtered: 0 }
    await this.#records.add(name, { version: 1, stream, into, ...position, ...counts, skipsGaps }, revision)
  }

  async #round({ value, revision }: Entry): Promise<void> {
    // Another runner may have read further than the cached state reaches.
    if (this.#before === undefined || !includesPoint(this.#before.terms, value.seen))
      this.#before = await this.#source.state()
    const before = this.#before
    checkSource(value, before)
    const { page, record } = await this.#read(value, before)
    const to = await this.#destination.state()
    const from = await this.#source.state()
    this.#before = from
    const toBefore = this.#destinationBefore
    this.#destinationBefore = to
    // After an election, the page or the record may be from before a rollback.
    if (!isSameTerm(before, from) || toBefore === undefined || !isSameTerm(toBefore, to)) return
    checkSource(value, from)
    checkEnds(from, to)
    const messages = sourceMessagesOf(page)
    const isIdle = distance(value.offsets, offsetsAfter(page)) === 0 && !value.problem && !value.skipsGaps
    if (isIdle && !value.outage && this.#context.clock.now() < this.#heartbeatDueMs) return
    for (;;) {
      const batch = messages.slice(0, this.#batchMax)
      const offsets = batch.length === messages.length ? offsetsAfter(page) : offsetsAfterBatch(page, batch)
      const [lag, seen] = [lagOf(from, offsets), endOfLog(from.terms)]
      const nextMs =
        (messages[batch.length] ?? batch.at(-1))?.row.wallMs ?? record.behindSinceMs ?? from.terms.at(-1)!.lastMs
      try {
        const copies = batch.flatMap((message) => copyOf(message, from, to, this.#settings.maxHops) ?? [])
        const [copied, filtered] = [record.copied + copies.length, record.filtered + batch.length - copies.length]
        const behindSinceMs = lag === 0 ? undefined : nextMs
        return await this.#commit(copies, { ...record, offsets, seen, lag, behindSinceMs, copied, filtered }, revision)
      } catch (error) {
        if (!isRefusal(error) || batch.length === 0) throw error
        this.#batchMax = Math.ceil(batch.length / 2)
        if (batch.length > 1) continue
        const { partition, offset, row } = batch[0]!
        const cause = `${error.code}: ${error.message.replace(/^message \d+ of the transaction: /, '')}`
        const changes = { ...record, seen, lag: lag + 1, behindSinceMs: row.wallMs, afterRefused: offsets }
        throw new Stop(
          'refused',
          `offset ${offset} of partition ${partition} is refused (${cause}); remove the cause, or skip it`,
          changes,
        )
      }
    }
  }

  /** Reads the next page. Also returns the record without its problem, and after the gaps that it may skip. */
  async #read(value: LinkRecord, state: EndState): Promise<{ readonly page: StreamPage; readonly record: LinkRecord }> {
    const { identity, partitions, isCompacted, completeFrom, retention } = state
    const gap = (what: string) =>
      new Stop('gap', `the source has removed ${what} before the link copied them; skip them to continue`, {
        lag: lagOf(state, value.offsets),
      })
    let { offsets, deletionsFrom } = value
    if (value.skipsGaps) {
      offsets = partitions.map(({ first }, number) => Math.max(first, value.offsets[number] ?? 0))
      deletionsFrom = completeFrom
    }
    const pollMs = Math.min(POLL_MS, Math.floor(Client.settingsOf(this.#settings.from).requestTimeoutMs / 2))
    const waitMs = value.skipsGaps || value.problem ? 0 : pollMs
    for (;;) {
      const cursor = { identity, offsets, waitMs, ...(deletionsFrom && { deletionsFrom }) }
      const page = await this.#source.page(cursor).catch((error: MeshError) => {
        throw error.code === 'OffsetGone' ? gap('records or tombstones') : error
      })
      // A compacted stream reports no gap to a reader at offset 0.
      const mayHideGap = isCompacted && !value.skipsGaps && Object.keys(retention).length > 0
      if (mayHideGap && page.offsets.some((first, number) => first > 0 && !offsets[number])) throw gap('records')
      if (page.gap === undefined) {
        const skipped = value.skipped + distance(value.offsets, offsets)
        const cleared = { problem: undefined, outage: undefined, afterRefused: undefined, skipsGaps: undefined }
        return { page, record: { ...value, ...cleared, offsets, deletionsFrom, skipped } }
      }
      const [partition, offset, count] = page.gap
      if (!value.skipsGaps) throw gap(`the offsets ${offset} to ${offset + count - 1} of partition ${partition}`)
      offsets = offsetsAfter({ offsets: page.offsets, ranges: [page.gap] })
    }
  }

  async #commit(copies: readonly Packed[], record: LinkRecord, ifRevision: number): Promise<void> {
    const { name, signal } = this.#settings
    // The record comes first, so that a conflict is reported in preference to a refusal.
    const messages = [storeWrite(LINKS_STORE, 'set', name, defined(record), { ifRevision }), ...copies]
    await this.#destination.session.publisher.transact(
      contentOf(messages, [], () => {}),
      { signal },
      undefined,
    )
    this.#batchMax = Math.min(2 * this.#batchMax, BATCH_MESSAGES_MAX)
    this.#heartbeatDueMs = this.#context.clock.now() + LINK_HEARTBEAT_MS
    this.#stoppedMs = PAUSE_MS
    this.#warning = undefined
  }

  /** Records the problem of a round, and waits for an operator's change or for the next attempt. */
  async #stop({ value, revision }: Entry, error: unknown): Promise<void> {
    const stop = isRefusal(error) ? new Stop('setup', error.message) : error
    if (!(stop instanceof Stop)) throw error
    this.#before = undefined
    this.#warn('a link has stopped', stop.message)
    const behindSinceMs = value.behindSinceMs ?? this.#context.clock.wallMs()
    const record = { ...value, behindSinceMs, ...stop.changes }
    if (stop.message !== value.problem?.message || record.lag !== value.lag) {
      revision = await this.#records.set(this.#settings.name, record, revision).catch((failure: MeshError) => {
        // The quota that refuses the messages may refuse the record too.
        if (failure.code !== 'LimitExceeded') throw failure
        return revision
      })
    }
    await this.#changesWithin(revision, this.#stoppedMs)
    this.#stoppedMs = Math.min(2 * this.#stoppedMs, STOPPED_MS_MAX)
  }

  /** Records a temporary error if the destination can be reached, so that operators see why the link is stalled. */
  async #reportOutage(error: MeshError): Promise<void> {
    const nowMs = this.#context.clock.now()
    if (nowMs < this.#outageReportDueMs) return
    this.#outageReportDueMs = nowMs + OUTAGE_REPORT_MS
    const { name } = this.#settings
    const message = error.message.slice(0, OUTAGE_CHARACTERS_MAX)
    try {
      const entry = await this.#records.get(name)
      if (entry === undefined) return
      const { value, revision, timestamp } = entry
      if (value.isRemoved || value.problem || value.outage?.message === message) return
      const sinceMs = value.outage?.sinceMs ?? timestamp.getTime()
      await this.#records.set(name, { ...value, outage: { message, sinceMs } }, revision)
    } catch (failure) {
      // The next round handles the errors of the destination.
      if (!(failure instanceof MeshError)) throw failure
    }
  }

  async #changesWithin(revision: number, ms: number): Promise<boolean> {
    for (let leftMs = ms; leftMs > 0; leftMs -= PAUSE_MS) {
      await sleep(this.#context.clock, PAUSE_MS, this.#settings.signal)
      if ((await this.#records.get(this.#settings.name))?.revision !== revision) return true
    }
    return false
  }

  #warn(what: string, problem: string): void {
    if (problem !== this.#warning) this.#context.logger.warn(what, { link: this.#settings.name, problem })
    this.#warning = problem
  }
}

function checkSource({ source, seen, stream }: LinkRecord, state: EndState): void {
  const stop = (cause: string) => new Stop('source', `${cause}; reset the link to continue`)
  if (!source.startsWith(state.cluster)) throw stop('the source is another cluster than before')
  if (source !== sourceOf(state)) throw stop(replacedStreamText(stream))
  if (includesPoint(state.terms, seen)) return
  if (isForgotten(state.terms, seen[0]))
    throw stop(
      `the source has had ${TERMS_KEPT_MAX} elections since the link last ran, so a rollback cannot be ruled out`,
    )
  throw stop('the source was rolled back to an older state, so its offsets may have changed')
}

function checkEnds(from: EndState, to: EndState): void {
  if (isSameTerm(from, to) && (from.stream === to.stream || from.bindings.some((pattern) => pattern !== from.stream)))
    throw new MeshError(
      'Precondition',
      `source and destination are one cluster, so '${from.stream}' would get its own copies`,
    )
}

/** Whether the error says nothing about the link or its messages. */
function isTransient({ code, retryable }: MeshError): boolean {
  return code === 'Conflict' || code === 'SessionLost' || (retryable && code !== 'QueueFull')
}

function isRefusal(error: unknown): error is MeshError {
  return (
    error instanceof MeshError && !isTransient(error) && !['Aborted', 'Closed', 'Unauthorized'].includes(error.code)
  )
}

function offsetsAfterBatch(page: StreamPage, batch: readonly SourceMessage[]): number[] {
  const offsets = [...page.offsets]
  for (const { partition, offset } of batch) offsets[partition] = offset + 1
  return offsets
}
